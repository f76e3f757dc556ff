// The objects and functions that JavaScript sees.
#include "addon/addon.cc"

#include "addon/addon_journal.cc"
#include "addon/addon_links.cc"
#include "addon/addon_loop.cc"
#include "addon/addon_tls.cc"
#include "addon/memory_holder.cc"

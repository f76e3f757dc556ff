// Compiles the objects and functions that JavaScript sees. Each file in native/units includes many sources, because
// parsing the headers once for each source would take longer than compiling the code. binding.gyp lists the units.
#include "addon/addon.cc"

#include "addon/addon_journal.cc"
#include "addon/addon_links.cc"
#include "addon/addon_loop.cc"
#include "addon/addon_tls.cc"
#include "addon/memory_holder.cc"

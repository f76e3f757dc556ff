// The compilation unit for the objects and functions that JavaScript sees. Each file in native/units includes many .cc
// files, so that the headers, which take most of the compile time, are parsed only once. binding.gyp lists the units.
#include "addon/addon.cc"

#include "addon/addon_journal.cc"
#include "addon/addon_links.cc"
#include "addon/addon_loop.cc"
#include "addon/addon_reads.cc"
#include "addon/addon_tls.cc"
#include "addon/memory_holder.cc"

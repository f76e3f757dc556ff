// Compiles the read server as one unit, so that its headers are parsed only once.
#include "reads/blob_places.cc"
#include "reads/blob_request.cc"
#include "reads/disk_reads.cc"
#include "reads/disk_threads.cc"
#include "reads/read_server.cc"

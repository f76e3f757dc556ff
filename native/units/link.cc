// Compiles the connections and the fast path as one unit, so that their headers are parsed only once.
#include "link/connection.cc"
#include "link/fast_path.cc"
#include "link/fast_path_thread.cc"
#include "link/tls.cc"
#include "link/websocket.cc"

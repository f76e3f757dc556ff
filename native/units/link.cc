// Links and the fast path.
#include "link/connection.cc"
#include "link/fast_path.cc"
#include "link/fast_path_thread.cc"
#include "link/tls.cc"
#include "link/websocket.cc"

// Asks the kernel how well a TCP connection works: how long packets take, and how many were lost.
#ifndef SCRIPTORIUM_TCP_COUNTS_H_
#define SCRIPTORIUM_TCP_COUNTS_H_

#include <cstdint>
#include <optional>

namespace scriptorium {

// All numbers count from the start of the connection.
struct TcpCounts {
  uint32_t round_trip_micros = 0;
  uint32_t sent_packets = 0;
  uint32_t received_packets = 0;
  // Packets that had to be sent again. Without those that had arrived the first time.
  uint32_t resent_packets = 0;
  // Packets that arrived after later ones, because they had been lost, or had overtaken each other.
  uint32_t late_packets = 0;
};

// Returns nothing if the descriptor is no TCP connection.
std::optional<TcpCounts> CountsOf(int descriptor);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_TCP_COUNTS_H_

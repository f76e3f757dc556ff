// Asks the kernel for the statistics of a TCP connection: how long packets take, and how many were lost.
#ifndef SCRIPTORIUM_TCP_COUNTS_H_
#define SCRIPTORIUM_TCP_COUNTS_H_

#include <cstdint>
#include <optional>

namespace scriptorium {

// The packet counts are totals since the connection began. The round trip time is the kernel's smoothed estimate.
struct TcpCounts {
  uint32_t round_trip_micros = 0;
  uint32_t sent_packets = 0;
  uint32_t received_packets = 0;
  // Packets that were sent again, not counting those whose first copy turned out to have arrived.
  uint32_t resent_packets = 0;
  // Received packets that arrived out of order, because an earlier packet was lost or overtaken.
  uint32_t late_packets = 0;
};

// Returns the statistics of the connection `descriptor`, or nullopt if it is not a TCP connection.
std::optional<TcpCounts> CountsOf(int descriptor);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_TCP_COUNTS_H_

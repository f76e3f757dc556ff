// Reads the kernel's statistics of a TCP connection for the addon (tcp_counts.h). The code needs a file of its own,
// because <linux/tcp.h> conflicts with the C library's <netinet/tcp.h>.
#include "addon/tcp_counts.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

namespace scriptorium {

std::optional<TcpCounts> CountsOf(int descriptor) {
  // An older kernel fills in only the first fields of `info`. The remaining fields stay 0.
  tcp_info info{};
  socklen_t length = sizeof info;
  if (getsockopt(descriptor, IPPROTO_TCP, TCP_INFO, &info, &length) != 0) return std::nullopt;
  // A retransmission was needless if the receiver reported it as a duplicate (D-SACK): the first copy had arrived.
  const uint32_t needless = info.tcpi_dsack_dups;
  return TcpCounts{
      .round_trip_micros = info.tcpi_rtt,
      .sent_packets = info.tcpi_segs_out,
      .received_packets = info.tcpi_segs_in,
      .resent_packets = info.tcpi_total_retrans > needless ? info.tcpi_total_retrans - needless : 0,
      .late_packets = info.tcpi_rcv_ooopack,
  };
}

}  // namespace scriptorium

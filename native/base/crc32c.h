// CRC32C (Castagnoli), the only checksum of the project. Uses the CRC instruction of the processor if there is one.
#ifndef SCRIPTORIUM_CRC32C_H_
#define SCRIPTORIUM_CRC32C_H_

#include <cstddef>
#include <cstdint>

namespace scriptorium {

// Returns the checksum of `data`. To continue a checksum over several calls, pass the previous result as `crc`.
uint32_t Crc32c(const uint8_t* data, size_t bytes, uint32_t crc = 0);

inline constexpr size_t kCrcSectorBytes = 512;
// Computes one checksum for each 512-byte sector. Faster than one Crc32c() call per sector.
void Crc32cSectors(const uint8_t* data, size_t sectors, uint32_t* crcs);
// Returns the checksum of `a` followed by `b`, given `crc` = Crc32c(a) and `sector_crc` = Crc32c(b). `b` must be
// exactly one sector.
uint32_t Crc32cAppendSector(uint32_t crc, uint32_t sector_crc);

// Computes the checksum with lookup tables only, so that tests can compare it with the CRC instruction.
uint32_t Crc32cPortable(const uint8_t* data, size_t bytes, uint32_t crc = 0);

}  // namespace scriptorium

#endif  // SCRIPTORIUM_CRC32C_H_

// Implements the conversions between JavaScript values and the engine's types (addon_values.h).
#include "addon/addon_values.h"

#include <cmath>

namespace scriptorium::addon {
namespace {

// Copies `value`, the metadata stored beside a sublog's entries, to the property `log.value`. Skips an empty value.
void SetValue(Napi::Object log, const std::vector<uint8_t>& value) {
  if (!value.empty()) log["value"] = Napi::Buffer<uint8_t>::Copy(log.Env(), value.data(), value.size());
}

Napi::Array ToNumbers(Napi::Env env, const std::set<uint64_t>& numbers) {
  Napi::Array array = Napi::Array::New(env);
  for (const uint64_t number : numbers) array[array.Length()] = ToNumber(env, number);
  return array;
}

}  // namespace

Napi::Error ToError(Napi::Env env, const Status& status) {
  Napi::Error error = Napi::Error::New(env, status.message());
  // A JavaScript thread that is being terminated cannot create objects. Return an empty error instead of crashing.
  if (error.IsEmpty()) return error;
  error.Set("code", Napi::String::New(env, CodeName(status.code())));
  if (!status.file().empty()) {
    error.Set("file", Napi::String::New(env, status.file()));
    error.Set("offset", Napi::Number::New(env, static_cast<double>(status.offset())));
  }
  return error;
}

Napi::Value Throw(Napi::Env env, const Status& status) {
  const Napi::Error error = ToError(env, status);
  if (!error.IsEmpty()) error.ThrowAsJavaScriptException();
  return env.Undefined();
}

Status BadArgument(const std::string& what) { return Status(Code::kBadOption, what); }

bool IsTrue(const Napi::Value& value) { return value.IsBoolean() && value.As<Napi::Boolean>().Value(); }

std::string TextOf(const Napi::Value& value) { return value.IsString() ? value.As<Napi::String>().Utf8Value() : ""; }

Status CheckFullyRead(const Napi::Object& object) {
  // Termination is never undone. So if Node-API can still look at the object, all earlier reads have succeeded.
  napi_value prototype;
  if (napi_get_prototype(object.Env(), object, &prototype) == napi_ok) return Status();
  return Status(Code::kClosed, "the thread is being terminated");
}

Result<uint64_t> ToInteger(const Napi::Value& value, const char* name) {
  const double number = value.IsNumber() ? value.As<Napi::Number>().DoubleValue() : -1;
  if (!(number >= 0) || number > static_cast<double>(kMaxInteger) || number != std::floor(number)) {
    return BadArgument(std::string(name) + " must be an integer from 0 to 2^53-1");
  }
  return static_cast<uint64_t>(number);
}

Status ReadInteger(const Napi::Object& object, const char* name, uint64_t minimum, uint64_t maximum, uint64_t* value) {
  const Napi::Value given = object.Get(name);
  if (given.IsUndefined()) return Status();
  Result<uint64_t> number = ToInteger(given, name);
  if (!number.ok()) return number.status();
  if (number.value() < minimum || number.value() > maximum) {
    return BadArgument(std::string(name) + " must be from " + std::to_string(minimum) + " to " +
                       std::to_string(maximum));
  }
  *value = number.value();
  return Status();
}

Result<Id128> ToId(const Napi::Value& value, const char* name) {
  const Status wrong = BadArgument(std::string(name) + " must be 32 hexadecimal digits");
  if (!value.IsString()) return wrong;
  const std::string text = value.As<Napi::String>().Utf8Value();
  if (text.size() != 32 || text.find_first_not_of("0123456789abcdef") != std::string::npos) return wrong;
  Id128 id{};
  for (size_t at = 0; at < id.size(); ++at) {
    id[at] = static_cast<uint8_t>(std::stoul(text.substr(2 * at, 2), nullptr, 16));
  }
  return id;
}

Result<std::string> ToScribeId(const Napi::Value& value) {
  std::string text = TextOf(value);
  if (text.empty() || text.size() > kMaxScribeIdBytes) {
    return BadArgument("scribeId must be a string of 1 to 64 bytes");
  }
  return text;
}

Result<std::span<const uint8_t>> ToBytes(const Napi::Value& value, const char* name) {
  if (!value.IsTypedArray() || value.As<Napi::TypedArray>().TypedArrayType() != napi_uint8_array) {
    return BadArgument(std::string(name) + " must be a Uint8Array");
  }
  const auto array = value.As<Napi::Uint8Array>();
  return std::span<const uint8_t>(array.Data(), array.ByteLength());
}

Result<std::string> ToDirectory(const Napi::Value& value) {
  std::string directory = TextOf(value);
  if (directory.empty() || directory.find('\0') != std::string::npos) {
    return BadArgument("directory must be a non-empty string");
  }
  return directory;
}

Result<HardState> ToHardState(const Napi::Value& term, const Napi::Value& voted_for) {
  Result<uint64_t> number = ToInteger(term, "term");
  if (!number.ok()) return number.status();
  HardState state;
  state.term = number.value();
  if (!voted_for.IsNull()) {
    Result<Id128> incarnation = ToId(voted_for, "votedFor");
    if (!incarnation.ok()) return incarnation.status();
    state.voted_for = incarnation.value();
  }
  return state;
}

Result<Change> ToChange(const Napi::Value& value) {
  if (!value.IsObject()) return BadArgument("a change must be an object");
  const auto given = value.As<Napi::Object>();
  Status status;
  const auto number = [&](const Napi::Value& object, const char* name) -> uint64_t {
    const Result<uint64_t> read = ToInteger(object.IsObject() ? object.As<Napi::Object>().Get(name) : object, name);
    if (!read.ok()) status = read.status();
    return read.ok() ? read.value() : 0;
  };
  const auto bytes = [&](const char* name) -> std::optional<std::span<const uint8_t>> {
    const Napi::Value field = given.Get(name);
    if (field.IsUndefined()) return std::nullopt;
    const Result<std::span<const uint8_t>> read = ToBytes(field, name);
    if (!read.ok()) status = read.status();
    return read.ok() ? std::optional(read.value()) : std::nullopt;
  };
  Change change{.sublog = number(given, "sublog")};
  if (!given.Get("truncateFrom").IsUndefined()) change.truncate_from = number(given, "truncateFrom");
  if (const Napi::Value start = given.Get("truncateThrough"); !start.IsUndefined()) {
    change.truncate_through = IndexTerm{number(start, "index"), number(start, "term")};
  }
  if (const auto batch = bytes("batch")) change.batch = {const_cast<uint8_t*>(batch->data()), batch->size()};
  change.value = bytes("value");
  if (status.ok()) status = CheckFullyRead(given);
  return status.ok() ? Result<Change>(change) : status;
}

Result<ReadRequest> ToReadRequest(const Napi::CallbackInfo& info) {
  const Result<uint64_t> sublog = ToInteger(info[0], "sublog");
  const Result<uint64_t> index = ToInteger(info[1], "fromIndex");
  const Result<uint64_t> max_bytes = ToInteger(info[2], "maxBytes");
  for (const auto* given : {&sublog, &index, &max_bytes}) {
    if (!given->ok()) return given->status();
  }
  return ReadRequest{sublog.value(), index.value(), max_bytes.value()};
}

Napi::Number ToNumber(Napi::Env env, uint64_t value) { return Napi::Number::New(env, static_cast<double>(value)); }

Napi::Value StringOrNull(Napi::Env env, const std::string& text) {
  return text.empty() ? env.Null() : Napi::String::New(env, text);
}

Napi::Object ToObject(Napi::Env env, const IndexTerm& value) {
  Napi::Object object = Napi::Object::New(env);
  object["index"] = ToNumber(env, value.index);
  object["term"] = ToNumber(env, value.term);
  return object;
}

Napi::Object ToObject(Napi::Env env, const Identity& identity) {
  Napi::Object object = Napi::Object::New(env);
  object["clusterId"] = Napi::String::New(env, ToHex(identity.cluster_id));
  object["scribeId"] = Napi::String::New(env, identity.scribe_id);
  object["storageUuid"] = Napi::String::New(env, ToHex(identity.storage_uuid));
  return object;
}

Napi::Object ToObject(Napi::Env env, const RecoveryReport& report) {
  Napi::Object object = Napi::Object::New(env);
  object["segments"] = ToNumber(env, report.segments);
  object["blocks"] = ToNumber(env, report.blocks);
  object["records"] = ToNumber(env, report.records);
  object["batches"] = ToNumber(env, report.batches);
  object["bytes"] = ToNumber(env, report.bytes);
  object["lastSequence"] = ToNumber(env, report.last_sequence);
  object["endSegment"] = ToNumber(env, report.end.segment);
  object["endOffset"] = ToNumber(env, report.end.offset);
  object["tail"] = Napi::String::New(env, report.torn ? "torn" : "clean");
  object["tornBytes"] = ToNumber(env, report.torn_bytes);
  object["droppedBlocks"] = ToNumber(env, report.dropped_blocks);
  object["sealed"] = Napi::Boolean::New(env, report.sealed);
  object["damagedBlocks"] = ToNumber(env, report.damaged_blocks);
  object["rebuiltBlocks"] = ToNumber(env, report.rebuilt_blocks);
  object["headerCopiesUsed"] = ToNumber(env, report.header_copies_used);
  return object;
}

Napi::Object ToObject(Napi::Env env, const SublogSummary& summary) {
  const SublogBase& log = summary.base;
  Napi::Object hard_state = Napi::Object::New(env);
  hard_state["term"] = ToNumber(env, log.hard_state.term);
  if (log.hard_state.voted_for == Id128{}) {
    hard_state["votedFor"] = env.Null();
  } else {
    hard_state["votedFor"] = Napi::String::New(env, ToHex(log.hard_state.voted_for));
  }
  Napi::Array term_runs = Napi::Array::New(env, log.term_runs.size());
  for (uint32_t at = 0; at < log.term_runs.size(); ++at) {
    Napi::Object run = Napi::Object::New(env);
    run["term"] = ToNumber(env, log.term_runs[at].term);
    run["firstIndex"] = ToNumber(env, log.term_runs[at].first_index);
    term_runs[at] = run;
  }
  Napi::Array configurations = Napi::Array::New(env, log.configurations.size());
  for (uint32_t at = 0; at < log.configurations.size(); ++at) {
    configurations[at] = ToNumber(env, log.configurations[at]);
  }
  Napi::Object object = Napi::Object::New(env);
  object["logStart"] = ToObject(env, log.log_start);
  object["tail"] = ToObject(env, log.tail);
  object["hardState"] = hard_state;
  object["commitHint"] = ToObject(env, log.commit_hint);
  object["termRuns"] = term_runs;
  object["configurations"] = configurations;
  object["batches"] = ToNumber(env, summary.batches);
  object["bytes"] = ToNumber(env, summary.bytes);
  SetValue(object, log.value);
  return object;
}

Napi::Object ToObject(Napi::Env env, const DamagedRange& range) {
  Napi::Object object = Napi::Object::New(env);
  object["sublog"] = ToNumber(env, range.sublog);
  object["from"] = ToNumber(env, range.from);
  object["to"] = ToNumber(env, range.to);
  const bool hole = range.at.segment == 0;
  object["segment"] = hole ? env.Null() : Napi::String::New(env, SegmentName(range.at.segment));
  object["offset"] = hole ? env.Null() : ToNumber(env, range.at.offset);
  return object;
}

Napi::Array ToArray(Napi::Env env, const std::vector<DamagedRange>& ranges) {
  Napi::Array array = Napi::Array::New(env, ranges.size());
  for (uint32_t at = 0; at < ranges.size(); ++at) array[at] = ToObject(env, ranges[at]);
  return array;
}

Napi::Object ToObject(Napi::Env env, const Inspection& inspection) {
  Napi::Object object = Napi::Object::New(env);
  object["identity"] = inspection.identity ? ToObject(env, *inspection.identity) : env.Null();
  Napi::Array segments = Napi::Array::New(env, inspection.segments.size());
  for (uint32_t at = 0; at < inspection.segments.size(); ++at) {
    const SegmentHeader& header = inspection.segments[at];
    Napi::Object segment = Napi::Object::New(env);
    segment["name"] = Napi::String::New(env, SegmentName(header.number));
    segment["number"] = ToNumber(env, header.number);
    segment["segmentBytes"] = ToNumber(env, header.segment_bytes);
    segment["alignment"] = ToNumber(env, header.alignment);
    segment["createdMillis"] = ToNumber(env, header.created_millis);
    segments[at] = segment;
  }
  object["segments"] = segments;
  Napi::Array logs = Napi::Array::New(env, inspection.logs.size());
  for (uint32_t at = 0; at < inspection.logs.size(); ++at) {
    Napi::Object log = Napi::Object::New(env);
    log["sublog"] = ToNumber(env, inspection.logs[at].sublog);
    log["logStart"] = ToObject(env, inspection.logs[at].start);
    log["tail"] = ToObject(env, inspection.logs[at].tail);
    log["bytes"] = ToNumber(env, inspection.logs[at].bytes);
    SetValue(log, inspection.logs[at].value);
    logs[at] = log;
  }
  object["logs"] = logs;
  object["lost"] = ToArray(env, inspection.lost);
  Napi::Array blocks = Napi::Array::New(env, inspection.blocks.size());
  for (uint32_t at = 0; at < inspection.blocks.size(); ++at) {
    const BlockSummary& summary = inspection.blocks[at];
    Napi::Object block = Napi::Object::New(env);
    block["segment"] = ToNumber(env, summary.segment);
    block["offset"] = ToNumber(env, summary.header.offset);
    block["sequence"] = ToNumber(env, summary.header.sequence);
    block["durableThrough"] = ToNumber(env, summary.header.durable_through);
    block["records"] = ToNumber(env, summary.header.record_count);
    block["contentBytes"] = ToNumber(env, summary.header.content_bytes);
    block["blockBytes"] = ToNumber(env, summary.header.block_bytes);
    blocks[at] = block;
  }
  object["blocks"] = blocks;
  object["report"] = ToObject(env, inspection.report);
  object["damage"] = ToArray(env, inspection.damage);
  object["failure"] = inspection.verdict.ok() ? env.Null() : ToError(env, inspection.verdict).Value();
  return object;
}

namespace {

Napi::Array ToNames(Napi::Env env, const std::vector<uint64_t>& segments) {
  Napi::Array names = Napi::Array::New(env, segments.size());
  for (uint32_t at = 0; at < segments.size(); ++at) names[at] = Napi::String::New(env, SegmentName(segments[at]));
  return names;
}

Napi::Object ToObject(Napi::Env env, const Cut& cut) {
  Napi::Object object = Napi::Object::New(env);
  object["segment"] = Napi::String::New(env, SegmentName(cut.at.segment));
  object["offset"] = ToNumber(env, cut.at.offset);
  Napi::Array keeps = Napi::Array::New(env, cut.keeps.size());
  for (uint32_t at = 0; at < cut.keeps.size(); ++at) {
    Napi::Object kept = Napi::Object::New(env);
    kept["sublog"] = ToNumber(env, cut.keeps[at].sublog);
    kept["tail"] = addon::ToObject(env, cut.keeps[at].tail);
    keeps[at] = kept;
  }
  object["keeps"] = keeps;
  const TrailingData& loses = cut.loses;
  Napi::Array ranges = Napi::Array::New(env);
  for (const auto& [sublog, range] : loses.lost) {
    Napi::Object lost = Napi::Object::New(env);
    lost["sublog"] = ToNumber(env, sublog);
    lost["from"] = ToNumber(env, range.from);
    lost["to"] = ToNumber(env, range.to);
    ranges[ranges.Length()] = lost;
  }
  Napi::Object behind = Napi::Object::New(env);
  behind["bytes"] = ToNumber(env, loses.bytes);
  behind["blocks"] = ToNumber(env, loses.blocks);
  behind["batches"] = ranges;
  behind["votes"] = Napi::Boolean::New(env, loses.votes);
  behind["values"] = ToNumbers(env, loses.values);
  behind["cuts"] = ToNumbers(env, loses.cuts);
  behind["segments"] = ToNames(env, loses.segments);
  object["loses"] = behind;
  return object;
}

}  // namespace

Napi::Object ToObject(Napi::Env env, const RepairPlan& plan) {
  Napi::Object object = ToObject(env, plan.inspection);
  object["headers"] = ToNames(env, plan.headers);
  object["cut"] = plan.cut ? ToObject(env, *plan.cut) : env.Null();
  return object;
}

Napi::Object ToObject(Napi::Env env, const Repaired& repaired) {
  Napi::Array set_aside = Napi::Array::New(env, repaired.set_aside.size());
  for (uint32_t at = 0; at < repaired.set_aside.size(); ++at) {
    set_aside[at] = Napi::String::New(env, repaired.set_aside[at]);
  }
  Napi::Object object = Napi::Object::New(env);
  object["headers"] = ToNames(env, repaired.headers);
  object["setAside"] = set_aside;
  return object;
}

Napi::Object ToObject(Napi::Env env, const DiskProbe& probe) {
  Napi::Array rows = Napi::Array::New(env, probe.rows.size());
  for (uint32_t at = 0; at < probe.rows.size(); ++at) {
    const ProbedWrites& row = probe.rows[at];
    Napi::Object object = Napi::Object::New(env);
    object["writeMode"] = Napi::String::New(env, WriteModeName(row.mode));
    object["inFlight"] = ToNumber(env, row.in_flight);
    object["bytes"] = ToNumber(env, row.bytes);
    object["p50Micros"] = Napi::Number::New(env, row.p50_micros);
    object["p99Micros"] = Napi::Number::New(env, row.p99_micros);
    object["writesPerSecond"] = Napi::Number::New(env, row.writes_per_second);
    object["failure"] = row.status.ok() ? env.Null() : Napi::String::New(env, row.status.message());
    rows[at] = object;
  }
  Napi::Object object = Napi::Object::New(env);
  object["fileSystem"] = Napi::String::New(env, probe.volume.file_system);
  object["durabilityWarning"] = StringOrNull(env, probe.volume.durability_warning);
  object["directIo"] = Napi::Boolean::New(env, probe.volume.direct);
  object["alignment"] = ToNumber(env, probe.volume.alignment);
  object["rows"] = rows;
  return object;
}

Result<FastPath::Grant> ToGrant(const Napi::Value& value) {
  if (!value.IsObject()) return BadArgument("a grant must be an object");
  const auto given = value.As<Napi::Object>();
  Status status;
  const auto number = [&](const Napi::Value& object, const char* name) -> uint64_t {
    const Result<uint64_t> read = ToInteger(object.IsObject() ? object.As<Napi::Object>().Get(name) : object, name);
    if (!read.ok()) status = read.status();
    return read.ok() ? read.value() : 0;
  };
  const Result<Id128> incarnation = ToId(given.Get("incarnation"), "incarnation");
  const Napi::Value writes = given.Get("unfinished");
  if (!incarnation.ok()) return incarnation.status();
  if (!writes.IsArray()) return BadArgument("unfinished must be an array");
  FastPath::Grant grant{.term = number(given, "term"),
                        .incarnation = incarnation.value(),
                        .tail = number(given, "tail"),
                        .durable = number(given, "durable"),
                        .acknowledged = number(given, "acknowledged"),
                        .commit = number(given, "commit"),
                        .saved_commit = number(given, "savedCommit"),
                        .round = number(given, "round"),
                        .fsync_micros = number(given, "fsyncMicros"),
                        .lease_millis = number(given, "leaseMillis"),
                        .max_lease_millis = number(given, "maxLeaseMillis"),
                        .unfinished = {}};
  if (given.Get("quotaBytes").IsNumber()) grant.quota_bytes = number(given, "quotaBytes");
  for (uint32_t at = 0; at < writes.As<Napi::Array>().Length(); ++at) {
    const Napi::Value write = writes.As<Napi::Array>().Get(at);
    grant.unfinished.push_back({number(write, "writeSequence"), number(write, "tail")});
  }
  if (status.ok()) status = CheckFullyRead(given);
  return status.ok() ? Result<FastPath::Grant>(std::move(grant)) : status;
}

Napi::Object ToObject(Napi::Env env, const FastPath::Progress& progress) {
  Napi::Array writes = Napi::Array::New(env, progress.writes.size());
  for (uint32_t at = 0; at < progress.writes.size(); ++at) {
    Napi::Object write = Napi::Object::New(env);
    write["writeSequence"] = ToNumber(env, progress.writes[at].write_sequence);
    write["tail"] = ToNumber(env, progress.writes[at].tail);
    writes[at] = write;
  }
  Napi::Uint32Array syncs = Napi::Uint32Array::New(env, progress.syncs_micros.size());
  if (!syncs.IsEmpty()) std::copy(progress.syncs_micros.begin(), progress.syncs_micros.end(), syncs.Data());
  Napi::Object object = Napi::Object::New(env);
  object["writes"] = writes;
  object["durableWriteSequence"] = ToNumber(env, progress.durable_write_sequence);
  object["acknowledged"] = ToNumber(env, progress.acknowledged);
  object["commit"] = ToNumber(env, progress.commit);
  object["savedCommit"] = ToNumber(env, progress.saved_commit);
  object["round"] = ToNumber(env, progress.round);
  object["fsyncMicros"] = ToNumber(env, progress.fsync_micros);
  object["appendedBytes"] = ToNumber(env, progress.appended_bytes);
  object["syncsMicros"] = syncs;
  object["heard"] = env.Null();
  if (!progress.heard) return object;
  Napi::Object heard = Napi::Object::New(env);
  heard["commit"] = ToNumber(env, progress.heard->commit);
  heard["leaderTimeoutMillis"] = ToNumber(env, progress.heard->leader_timeout_millis);
  heard["silentMillis"] = Napi::Number::New(env, progress.heard->silent_millis);
  object["heard"] = heard;
  return object;
}

}  // namespace scriptorium::addon

/** What a log has beyond its records if it was created as a stream, or was ever used like one. */
import { ByteReader, ByteWriter } from '../../../service.ts';
import { NAME } from '../format/names.ts';
import { EXPIRY, graceMillis, mediaTypeOf, type Settings, STREAM_SETTINGS, TEXT } from '../format/streams.ts';
import { Producers } from './producers.ts';

export interface Parentage {
  readonly sourceId: number;
  /** The records before this index are those of the source. */
  readonly endIndex: number;
  readonly anchor: number;
  readonly subOffset: number;
}

export class Stream {
  readonly name: string;
  /** That of its log. */
  readonly id: number;
  readonly settings: Settings;
  readonly mediaType: string;
  /** Null unless it is a fork. */
  readonly parentage: Parentage | null;
  /** 0: never. */
  deadlineMillis = 0;
  /** The last Stream-Seq. */
  sequence = '';
  producers: Producers | null = null;
  /** How many streams name this one as their source. */
  forks = 0;
  /** Its log is gone, and it is kept for its forks. */
  isDeleted = false;

  constructor(name: string, id: number, settings: Settings, parentage: Parentage | null) {
    this.name = name;
    this.id = id;
    this.settings = settings;
    this.mediaType = mediaTypeOf(settings.contentType);
    this.parentage = parentage;
    if (settings.expiry === EXPIRY.at) this.deadlineMillis = Math.max(1, settings.expiryValue);
  }

  renew(timeMillis: number): void {
    const { expiry, expiryValue: seconds } = this.settings;
    if (expiry !== EXPIRY.ttl) return;
    this.deadlineMillis = Math.min(timeMillis + seconds * 1000 + graceMillis(seconds), Number.MAX_SAFE_INTEGER);
  }

  isDue(timeMillis: number): boolean {
    return this.deadlineMillis !== 0 && this.deadlineMillis <= timeMillis;
  }

  /** Its piece of a snapshot. */
  encode(): Uint8Array {
    const { parentage } = this;
    const writer = new ByteWriter(128);
    writer.ascii(this.name);
    writer.u64(this.id);
    STREAM_SETTINGS.write(writer, this.settings);
    writer.u8(Number(parentage !== null));
    if (parentage !== null)
      for (const value of [parentage.sourceId, parentage.endIndex, parentage.anchor, parentage.subOffset])
        writer.u64(value);
    writer.u64(this.deadlineMillis);
    writer.ascii(this.sequence);
    writer.u64(this.forks);
    writer.u8(Number(this.isDeleted));
    this.producers?.write(writer);
    return writer.written();
  }

  static decode(piece: Uint8Array): Stream {
    const reader = new ByteReader(piece);
    const [name, id, settings] = [reader.ascii(NAME), reader.u64(), STREAM_SETTINGS.read(reader)];
    const parentage = reader.flag()
      ? { sourceId: reader.u64(), endIndex: reader.u64(), anchor: reader.u64(), subOffset: reader.u64() }
      : null;
    const stream = new Stream(name, id, settings, parentage);
    stream.deadlineMillis = reader.u64();
    stream.sequence = reader.ascii(TEXT);
    stream.forks = reader.u64();
    stream.isDeleted = reader.flag();
    if (!reader.isAtEnd) stream.producers = Producers.read(reader);
    return stream;
  }
}

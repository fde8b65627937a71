package consensus

import (
	"encoding/binary"
	"hash/crc32"
	"time"

	"github.com/hashicorp/raft"
)

// recordHeaderSize is the size of a record's header: the epoch, the payload length and a CRC-32C of the rest of the
// record, all little endian. The payload is a sequence of entries, each with its index, term, type, time, data and
// extensions, encoded as varints and bytes.
const recordHeaderSize = 8 + 4 + 4

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// appendRecord encodes entries after an empty header, which finishRecord fills in.
func appendRecord(buf []byte, logs []*raft.Log) []byte {
	buf = append(buf, make([]byte, recordHeaderSize)...)
	for _, l := range logs {
		buf = binary.AppendUvarint(buf, l.Index)
		buf = binary.AppendUvarint(buf, l.Term)
		buf = append(buf, byte(l.Type))
		at := int64(0)
		if !l.AppendedAt.IsZero() {
			at = l.AppendedAt.UnixNano()
		}
		buf = binary.AppendVarint(buf, at)
		for _, part := range [][]byte{l.Data, l.Extensions} {
			buf = binary.AppendUvarint(buf, uint64(len(part)))
			buf = append(buf, part...)
		}
	}
	return buf
}

func finishRecord(record []byte, epoch uint64) {
	binary.LittleEndian.PutUint64(record, epoch)
	binary.LittleEndian.PutUint32(record[8:], uint32(len(record)-recordHeaderSize))
	binary.LittleEndian.PutUint32(record[12:], checksum(record))
}

func checksum(record []byte) uint32 {
	return crc32.Update(crc32.Checksum(record[:12], castagnoli), castagnoli, record[recordHeaderSize:])
}

// readRecords decodes the entries in the file. It stops at the first record that is incomplete or has another epoch.
func readRecords(data []byte) (logs []*raft.Log) {
	for first := data; len(data) >= recordHeaderSize; {
		length := uint64(binary.LittleEndian.Uint32(data[8:]))
		if length == 0 || length > uint64(len(data)-recordHeaderSize) || string(data[:8]) != string(first[:8]) {
			return logs
		}
		record := data[:recordHeaderSize+length]
		if binary.LittleEndian.Uint32(record[12:]) != checksum(record) {
			return logs
		}
		logs = append(logs, readEntries(record[recordHeaderSize:])...)
		data = data[len(record):]
	}
	return logs
}

// readEntries decodes the payload of a record whose checksum has been verified.
func readEntries(data []byte) (logs []*raft.Log) {
	number := func() uint64 {
		v, n := binary.Uvarint(data)
		data = data[n:]
		return v
	}
	part := func() []byte {
		n := number()
		if n == 0 {
			return nil
		}
		out := data[:n:n]
		data = data[n:]
		return out
	}
	for len(data) > 0 {
		l := &raft.Log{Index: number(), Term: number(), Type: raft.LogType(data[0])}
		at, n := binary.Varint(data[1:])
		data = data[1+n:]
		if at != 0 {
			l.AppendedAt = time.Unix(0, at)
		}
		l.Data, l.Extensions = part(), part()
		logs = append(logs, l)
	}
	return logs
}

package consensus

import (
	"encoding/binary"
	"hash/crc32"
	"time"

	"github.com/hashicorp/raft"
)

// A record has a head of recordHead bytes: the epoch of the file, the length of what follows and a checksum (CRC-32C)
// of all but itself, little endian. Behind it are entries, each with its numbers, its data and its extensions as
// varints and bytes.
const recordHead = 8 + 4 + 4

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// appendRecord encodes entries behind a head that sealRecord fills in.
func appendRecord(buf []byte, logs []*raft.Log) []byte {
	buf = append(buf, make([]byte, recordHead)...)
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

func sealRecord(record []byte, epoch uint64) {
	binary.LittleEndian.PutUint64(record, epoch)
	binary.LittleEndian.PutUint32(record[8:], uint32(len(record)-recordHead))
	binary.LittleEndian.PutUint32(record[12:], checksum(record))
}

func checksum(record []byte) uint32 {
	return crc32.Update(crc32.Checksum(record[:12], castagnoli), castagnoli, record[recordHead:])
}

// readRecords reads the entries of a file up to its newest record: behind it is one of another epoch, or none that is
// whole.
func readRecords(data []byte) (logs []*raft.Log) {
	for first := data; len(data) >= recordHead; {
		length := uint64(binary.LittleEndian.Uint32(data[8:]))
		if length == 0 || length > uint64(len(data)-recordHead) || string(data[:8]) != string(first[:8]) {
			return logs
		}
		record := data[:recordHead+length]
		if binary.LittleEndian.Uint32(record[12:]) != checksum(record) {
			return logs
		}
		logs = append(logs, readEntries(record[recordHead:])...)
		data = data[len(record):]
	}
	return logs
}

// readEntries reads what appendRecord wrote: its checksum was right.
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

package consensus

import (
	"encoding/binary"

	"github.com/hashicorp/raft"
)

// splitCommands returns the commands in a log entry. Earlier versions put several into one entry: Data is their
// concatenation, and Extensions holds their sizes as unsigned varints. An entry without Extensions is a single command.
// If the sizes do not match the data, the entry is returned unsplit, so that the FSM reports it as undecodable.
func splitCommands(l *raft.Log) [][]byte {
	whole := [][]byte{l.Data}
	if len(l.Extensions) == 0 {
		return whole
	}
	var out [][]byte
	sizes, data := l.Extensions, l.Data
	for len(sizes) > 0 {
		size, n := binary.Uvarint(sizes)
		if n <= 0 || size > uint64(len(data)) {
			return whole
		}
		out = append(out, data[:size:size])
		sizes = sizes[n:]
		data = data[size:]
	}
	if len(data) > 0 {
		return whole
	}
	return out
}

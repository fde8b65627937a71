package consensus

import (
	"encoding/binary"

	"github.com/hashicorp/raft"
)

// commands are the commands of an entry. Servers of earlier versions put several into one: Data has them one behind the
// other and Extensions their sizes, as unsigned varints. An entry without Extensions is one command. One whose sizes
// are not those of its data is given out whole: it is for the FSM to say that it cannot read it.
func commands(l *raft.Log) [][]byte {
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

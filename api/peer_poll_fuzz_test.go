package api

import (
	"bytes"
	"testing"
)

// FuzzDecodePoll checks that every order of an accepted response has its allocation, and that a truncated one is an
// error.
func FuzzDecodePoll(f *testing.F) {
	f.Add([]byte("{\"Lines\":2,\"Run\":[{}]}\n{}\n{\"ID\":\"web\"}\n"))
	f.Add([]byte("{\"Lines\":1,\"Run\":[null]}\nnull\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		resp, err := new(PollDecoder).decode(bytes.NewReader(data), "n1")
		if err != nil {
			return
		}
		for _, o := range resp.Run {
			if o.Alloc == nil || o.Alloc.NodeID != "n1" {
				t.Fatalf("order %+v", o)
			}
		}
		if _, err := new(PollDecoder).decode(bytes.NewReader(data[:len(data)-1]), "n1"); err == nil {
			t.Fatal("a truncated response is accepted")
		}
	})
}

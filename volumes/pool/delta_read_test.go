package pool

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"io"
	"path/filepath"
	"slices"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// encodeDelta returns a delta with a valid checksum, whose records are of one kind.
func encodeDelta(t *testing.T, h header, kind byte, records ...span) []byte {
	text, err := json.Marshal(h)
	check(t, err)
	data := append(binary.BigEndian.AppendUint32([]byte(deltaMagic), uint32(len(text))), text...)
	for _, s := range records {
		data = binary.BigEndian.AppendUint64(append(data, kind), uint64(s.start))
		data = binary.BigEndian.AppendUint64(data, uint64(s.end-s.start))
		if kind == recordData {
			data = append(data, bytes.Repeat([]byte("x"), int(s.end-s.start))...)
		}
	}

	sum := sha256.Sum256(data)
	z, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(maxWindow),
		zstd.WithEncoderConcurrency(1))
	check(t, err)
	return z.EncodeAll(slices.Concat(data, []byte{recordEnd}, sum[:]), nil)
}

func sourceOf(delta []byte) Source {
	return func(context.Context, *Request) (io.ReadCloser, error) {
		return io.NopCloser(bytes.NewReader(delta)), nil
	}
}

func validHeader() header { return header{ID: "one", Capacity: MinCapacity} }

func (p *testPool) pullDelta(delta []byte, opts PullOptions) error {
	_, err := p.Pull(p.t.Context(), vol, sourceOf(delta), opts)
	return err
}

func TestDeltaWithInvalidHeaderIsRefused(t *testing.T) {
	for name, edit := range map[string]func(*header){
		"no ID":                 func(h *header) { h.ID = "" },
		"path as ID":            func(h *header) { h.ID = "a/b" },
		"no capacity":           func(h *header) { h.Capacity = 0 },
		"huge capacity":         func(h *header) { h.Capacity = 2 * MaxCapacity },
		"partial block":         func(h *header) { h.Capacity++ },
		"unrequested base":      func(h *header) { h.Base = "other" },
		"path as unit volume":   func(h *header) { h.Unit = map[string]string{"a/b": "s"} },
		"path as unit snapshot": func(h *header) { h.Unit = map[string]string{"v": "a/b"} },
		"path as history name":  func(h *header) { h.History = []Snapshot{{ID: "s", Name: "a/b"}} },
		"history without ID":    func(h *header) { h.History = []Snapshot{{Name: "s"}} },
		"base in the history":   func(h *header) { h.History = []Snapshot{{ID: "s", Name: "s", Kind: Base}} },
	} {
		t.Run(name, func(t *testing.T) {
			h := validHeader()
			edit(&h)
			wantErr(t, simulatedPool(t).pullDelta(encodeDelta(t, h, recordData), PullOptions{}), ErrCorrupt)
		})
	}
}

func TestDeltaWithInvalidRecordIsRefused(t *testing.T) {
	for name, c := range map[string]struct {
		kind   byte
		second span
		want   error
	}{
		"valid":        {recordData, span{8, 16}, nil},
		"overlapping":  {recordData, span{7, 16}, ErrCorrupt},
		"empty":        {recordData, span{8, 8}, ErrCorrupt},
		"past the end": {recordData, span{MinCapacity, MinCapacity + 1}, ErrCorrupt},
		"too long":     {recordData, span{8, 9 + maxRecordLen}, ErrCorrupt},
		"unknown kind": {'?', span{8, 16}, ErrCorrupt},
	} {
		t.Run(name, func(t *testing.T) {
			delta := encodeDelta(t, validHeader(), c.kind, span{0, 8}, c.second)
			wantErr(t, simulatedPool(t).pullDelta(delta, PullOptions{}), c.want)
		})
	}
}

func TestDeltaMustMatchTheRequest(t *testing.T) {
	p, h := simulatedPool(t), validHeader()
	delta := encodeDelta(t, h, recordData, span{0, 8})
	wantErr(t, p.pullDelta(delta, PullOptions{Snapshot: "two"}), ErrCorrupt)
	wantErr(t, p.pullDelta(delta, PullOptions{Unit: func(map[string]string) error { return ErrBusy }}), ErrBusy)
	check(t, p.pullDelta(delta, PullOptions{Snapshot: h.ID}))

	h.Base = h.ID // a snapshot cannot differ from itself
	wantErr(t, p.pullDelta(encodeDelta(t, h, recordData, span{0, 8}), PullOptions{}), ErrCorrupt)
}

func TestReceivedDataIsReadBack(t *testing.T) {
	p := simulatedPool(t)
	damage := func(_, _ int64) { write(t, filepath.Join(p.root, vol), incomingFile, "damaged!") }

	err := p.pullDelta(encodeDelta(t, validHeader(), recordData, span{0, 8}), PullOptions{Progress: damage})
	if got := p.volume(vol).Snapshots; err == nil || len(got) > 0 {
		t.Errorf("got %v, and the snapshots %v", err, got)
	}
}

func TestVerifyNoticesDataThatOnlyOneNodeHas(t *testing.T) {
	p, h := simulatedPool(t), validHeader()
	used, unused := span{0, 8}, span{1 << 20, 1<<20 + 8}
	check(t, p.pullDelta(encodeDelta(t, h, recordData, used), PullOptions{}))

	check(t, p.Verify(t.Context(), vol, sourceOf(encodeDelta(t, h, recordZero, unused))))
	wantErr(t, p.Verify(t.Context(), vol, sourceOf(encodeDelta(t, h, recordZero, used))), ErrMismatch)
	wantErr(t, p.Verify(t.Context(), vol, sourceOf(encodeDelta(t, h, recordData, unused))), ErrMismatch)
}

func TestInvalidRequestsAreRefused(t *testing.T) {
	for name, r := range map[string]Request{
		"":                {HashBlock: minHashBlock, Hashes: make([]byte, hashLen)},
		"too many bases":  {Bases: make([]string, maxBases+1)},
		"negative block":  {HashBlock: -minHashBlock},
		"huge block":      {HashBlock: 2 * MaxCapacity},
		"unaligned block": {HashBlock: 1},
		"too many hashes": {Hashes: make([]byte, (maxHashes+1)*hashLen)},
		"partial hash":    {Hashes: make([]byte, 1)},
	} {
		if err := r.Validate(); (err == nil) != (name == "") {
			t.Errorf("%q: got %v", name, err)
		}
	}
}

func TestReplicaMustFitIntoThePool(t *testing.T) {
	delta := encodeDelta(t, validHeader(), recordData)
	small := newTestPool(t, Config{Dir: t.TempDir(), Simulated: true, Size: MinCapacity / 2})
	wantErr(t, small.pullDelta(delta, PullOptions{}), ErrNoSpace)

	full := simulatedPool(t)
	full.sys = fullWhile{full.sys, filepath.Join(full.cfg.Dir, "volumes")}
	check(t, full.SetRecord(t.Context(), vol, nil))
	wantErr(t, full.pullDelta(delta, PullOptions{}), ErrNoSpace)
}

func TestDeltaOfAnotherFormatIsRefused(t *testing.T) {
	z, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
	check(t, err)
	for magic, length := range map[string]uint32{"drover-delta-2\n": 1, deltaMagic: maxHeaderLen + 1} {
		start := z.EncodeAll(binary.BigEndian.AppendUint32([]byte(magic), length), nil)
		wantErr(t, errOf(newDeltaReader(bytes.NewReader(start))), ErrCorrupt)
	}
}

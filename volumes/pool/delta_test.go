package pool

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func TestReplication(t *testing.T) {
	bothKinds(t, func(t *testing.T, newPool func() *testPool) {
		a, b := newPool(), newPool()
		root := a.create(vol, 16<<20)
		write(t, root, "large", noise(1, 4<<20))
		b.replicate(a, PullOptions{})
		pull := func(what string, opts PullOptions, hashed bool, limit int) Snapshot {
			t.Helper()
			s, l := b.replicate(a, opts)
			if l.hashed != hashed || l.sent > limit {
				t.Errorf("%s: sent %d bytes, compared hashes: %v", what, l.sent, l.hashed)
			}
			return s
		}

		write(t, root, "small", "one")
		changed := pull("small change", PullOptions{}, false, 64<<10)
		if idle := pull("idle", PullOptions{}, false, 1<<10); idle != changed {
			t.Errorf("an idle volume got the new snapshot %+v", idle)
		}

		write(t, root, "small", "two")
		check(t, a.PruneBases(t.Context(), vol))
		s := pull("missing base", PullOptions{}, true, 512<<10)

		f, err := os.OpenFile(snapshotPath(filepath.Join(b.root, vol), s.Name, imageSuffix), os.O_RDWR, 0)
		check(t, err)
		_, err = f.WriteAt([]byte("damage"), 15<<20)
		check(t, errors.Join(err, f.Close()))
		pull("repair", PullOptions{Compare: true}, true, 128<<10)

		check(t, os.Remove(filepath.Join(root, "large")))
		check(t, a.Unmount(t.Context(), vol))
		check(t, a.Grow(t.Context(), vol, 24<<20))
		s = pull("deletion and growth", PullOptions{}, false, 64<<10)
		if v := b.volume(vol); len(v.Snapshots) != 1 || v.Capacity != 24<<20 || b.read(s.Name, "small") != "two" {
			t.Errorf("the replica is %+v", v)
		}
		wantErr(t, b.DeleteSnapshot(t.Context(), vol, s.Name), ErrBusy)
	})
}

func TestRandomChangesReplicate(t *testing.T) {
	const size = 16 << 20
	a, b := realPool(t, minImageSize), realPool(t, minImageSize)
	f := filledFile(t, a.create(vol, 32<<20), size)
	rng := rand.New(rand.NewPCG(2, 2))
	for range 8 {
		scatter(t, f, rng, size, rng.IntN(1500))
		check(t, punchHole(f, rng.Int64N(size/2), rng.Int64N(size/4)+1))
		b.replicate(a, PullOptions{})
	}
}

func TestFailedTransferKeepsThePreviousCopy(t *testing.T) {
	bothKinds(t, func(t *testing.T, newPool func() *testPool) {
		a, b := newPool(), newPool()
		root := a.create(vol, 16<<20)
		write(t, root, "file", "old")
		old, _ := b.replicate(a, PullOptions{})
		write(t, root, "file", noise(1, 6<<20))
		cut := func(b []byte) []byte { return b[:len(b)*3/4] }
		flip := func(b []byte) []byte { b[len(b)/2]++; return b }
		for i, damage := range []func([]byte) []byte{cut, flip, cut} {
			l := &link{from: a, snapshot: a.checkpoint().Name, damage: damage}
			if _, err := b.Pull(t.Context(), vol, l.source, PullOptions{Compare: i == 2}); err == nil {
				t.Fatalf("transfer %d succeeded", i)
			}
			if s, _ := b.volume(vol).Replicated(); s != old || b.read(s.Name, "file") != "old" {
				t.Fatalf("transfer %d changed the replica to %+v", i, s)
			}
		}
		if _, l := b.replicate(a, PullOptions{Compare: true}); l.sent > 4<<20 {
			t.Errorf("the transfer started over: %d bytes", l.sent)
		}
	})
}

func TestHandoverAndFailover(t *testing.T) {
	bothKinds(t, func(t *testing.T, newPool func() *testPool) {
		a, b := newPool(), newPool()
		write(t, a.create(vol, 16<<20), "file", "one")
		_, err := a.Seal(t.Context(), vol)
		wantErr(t, err, ErrBusy)
		check(t, a.Unmount(t.Context(), vol))
		final, err := a.Seal(t.Context(), vol)
		check(t, err)
		s, _ := b.replicate(a, PullOptions{})
		check(t, b.Promote(t.Context(), vol, s.Name))
		if kept, err := a.Demote(t.Context(), vol, final.ID, "lost-1"); kept || err != nil || s.ID != final.ID {
			t.Fatalf("after a handover: kept %v, error %v", kept, err)
		}
		_, err = b.Pull(t.Context(), vol, nil, PullOptions{})
		wantErr(t, err, ErrExist)

		root := b.mount(vol)
		write(t, root, "file", "two")
		s, l := a.replicate(b, PullOptions{})
		if l.hashed {
			t.Error("the former primary did not reuse the final snapshot")
		}
		write(t, root, "file", "unreplicated")
		check(t, a.Promote(t.Context(), vol, s.Name))
		_, err = b.Demote(t.Context(), vol, s.ID, "lost-2")
		wantErr(t, err, ErrBusy)
		check(t, b.Unmount(t.Context(), vol))
		_, err = b.Demote(t.Context(), vol, s.ID, "lost-2")
		check(t, err)
		write(t, a.mount(vol), "file", "three")
		s, _ = b.replicate(a, PullOptions{})
		if lost, now := b.read("lost-2", "file"), b.read(s.Name, "file"); lost != "unreplicated" || now != "three" {
			t.Errorf("the lost snapshot has %q, and the replica %q", lost, now)
		}
	})
}

func FuzzDeltaReader(f *testing.F) {
	p := simulatedPool(f)
	write(f, p.create(vol, MinCapacity), "file", "data")
	var delta bytes.Buffer
	check(f, p.Send(f.Context(), vol, p.checkpoint().Name, &Request{HashBlock: minHashBlock}, &delta))
	decoder, err := zstd.NewReader(nil)
	check(f, err)
	defer decoder.Close()
	plain, err := decoder.DecodeAll(delta.Bytes(), nil)
	check(f, err)
	f.Add(plain)
	f.Add(plain[:len(plain)/2])
	f.Add(delta.Bytes())
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(maxWindow))
	check(f, err)
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, stream := range [][]byte{data, encoder.EncodeAll(data, nil)} {
			d, err := newDeltaReader(bytes.NewReader(stream))
			for end := int64(0); err == nil; {
				s, block, nextErr := d.next()
				if nextErr != nil {
					d.close()
					if bytes.Equal(data, plain) && !errors.Is(nextErr, io.EOF) {
						t.Fatal(nextErr)
					}
					break
				}
				if s.start < end || s.end <= s.start || s.end > d.Capacity ||
					block != nil && int64(len(block)) != s.end-s.start {
					t.Fatalf("record %+v with %d bytes after offset %d of %d", s, len(block), end, d.Capacity)
				}
				end = s.end
			}
		}
	})
}

func TestChecksumCoversEveryByte(t *testing.T) {
	p := simulatedPool(t)
	write(t, p.create(vol, MinCapacity), "file", "data")
	var delta bytes.Buffer
	check(t, p.Send(t.Context(), vol, p.checkpoint().Name, &Request{HashBlock: minHashBlock}, &delta))
	decoder, _ := zstd.NewReader(nil)
	defer decoder.Close()
	encoder, _ := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest))
	plain, err := decoder.DecodeAll(delta.Bytes(), nil)
	check(t, err)
	for i := 0; i < len(plain); i += 13 {
		damaged := bytes.Clone(plain)
		damaged[i] ^= 1
		d, err := newDeltaReader(bytes.NewReader(encoder.EncodeAll(damaged, nil)))
		for err == nil {
			_, _, err = d.next()
		}
		if errors.Is(err, io.EOF) {
			t.Fatalf("a change of byte %d was accepted", i)
		}
	}
}

func TestHistoryIsReplicated(t *testing.T) {
	bothKinds(t, func(t *testing.T, newPool func() *testPool) {
		a, b := newPool(), newPool()
		root := a.create(vol, 16<<20)
		write(t, root, "large", noise(1, 2<<20))
		for _, name := range []string{"one", "two"} {
			write(t, root, "small", name)
			a.snapshot(name, Manual)
		}
		write(t, root, "small", "three")
		l := &link{from: a, snapshot: a.checkpoint().Name}
		pulled, err := b.Pull(t.Context(), vol, l.source, PullOptions{})
		check(t, err)
		l.sent = 0
		for _, s := range pulled.History {
			check(t, b.PullHistory(t.Context(), vol, s, l.source, PullOptions{}))
		}
		if b.sum("one") != a.sum("one") || b.read("two", "small") != "two" || l.sent > 128<<10 {
			t.Errorf("the replica has %+v after %d bytes", b.volume(vol).History(), l.sent)
		}
		if current, _ := b.volume(vol).Replicated(); current != pulled.Snapshot {
			t.Errorf("the replica's current snapshot changed to %+v", current)
		}
	})
}

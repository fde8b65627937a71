package pool

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestReplayRepeatsWhileTheFileSystemGrows(t *testing.T) {
	const imageBlocks = 30
	type mount struct {
		blocks uint64 // in the superblock afterwards
		err    error
	}
	for name, c := range map[string]struct {
		blocks  uint64
		mounts  []mount
		wantErr error
	}{
		"nothing to replay":         {imageBlocks, nil, nil},
		"the first mount fails":     {10, []mount{{imageBlocks, unix.EIO}}, nil},
		"two steps in the log":      {10, []mount{{20, unix.EUCLEAN}, {imageBlocks, nil}}, nil},
		"only the image has grown":  {10, []mount{{10, nil}}, nil},
		"damage beside some growth": {10, []mount{{20, unix.EIO}, {20, unix.EUCLEAN}}, unix.EUCLEAN},
	} {
		t.Run(name, func(t *testing.T) {
			image := filepath.Join(t.TempDir(), "pool.img")
			setSize := func(blocks uint64) {
				data := make([]byte, imageBlocks*blockSize)
				binary.BigEndian.PutUint64(data[8:], blocks)
				check(t, os.WriteFile(image, data, 0o600))
			}
			setSize(c.blocks)

			err := untilSizeSettles(t.Context(), image, func() error {
				if len(c.mounts) == 0 {
					t.Fatal("one mount too many")
				}
				m := c.mounts[0]
				c.mounts = c.mounts[1:]
				setSize(m.blocks)
				return m.err
			})
			if !errors.Is(err, c.wantErr) || len(c.mounts) > 0 {
				t.Errorf("got %v with %d mounts left, want %v", err, len(c.mounts), c.wantErr)
			}
		})
	}
}

// Only a kernel before 6.12 needs replayGrowth for this.
func TestPoolOpensWithGrowthInItsLog(t *testing.T) {
	p := realPool(t, 4*gib)
	write(t, p.create(vol, 16*mib), "file", "kept")
	check(t, p.Unmount(t.Context(), vol))
	k := p.sys.(*kernel)
	check(t, k.reserve(2*gib))
	for i := range 8 { // XFS spreads directories over its allocation groups, including the new ones
		check(t, p.SetRecord(t.Context(), fmt.Sprint("later", i), []byte("record")))
	}

	// The file system stops as in a power failure, after its log has reached the disk.
	const goingDown, flushLog = 0x8004587d, 1 // XFS_IOC_GOINGDOWN
	root, err := os.Open(k.mountPoint())
	check(t, err)
	check(t, errors.Join(unix.IoctlSetPointerInt(int(root.Fd()), goingDown, flushLog), root.Close()))
	check(t, p.Shutdown(t.Context()))

	p.restart()
	if st := p.Status(t.Context()); st.Problem != "" || st.Size < 3*gib {
		t.Fatalf("got %+v", st)
	}
	if got := p.read("", "file"); got != "kept" {
		t.Errorf("the file has %q", got)
	}
	if got, err := p.Record(t.Context(), "later7"); string(got) != "record" {
		t.Errorf("the last record is %q (%v)", got, err)
	}

	check(t, p.Shutdown(t.Context()))
	check(t, runTool(t.Context(), "xfs_repair", "-n", "-f", k.image()))
}

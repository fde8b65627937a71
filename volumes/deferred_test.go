package volumes

import (
	"archive/tar"
	"bytes"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"
)

// heapProbe is an empty reader that records the live heap.
type heapProbe struct{ bytes int64 }

func (p *heapProbe) Read([]byte) (int, error) {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	p.bytes = int64(m.HeapAlloc)
	return 0, io.EOF
}

func TestImportKeepsFewDirectoriesInMemory(t *testing.T) {
	const dirs = 40
	long := strings.Repeat("a", 400_000)
	var data bytes.Buffer
	w := tar.NewWriter(&data)
	for i := range dirs {
		must(t, w.WriteHeader(&tar.Header{
			Typeflag: tar.TypeDir, Name: strconv.Itoa(i), Mode: 0o750, ModTime: time.Unix(int64(i), 0), Uname: long,
			PAXRecords: map[string]string{aclKey + "access": "user::rwx,group::r-x,other::--- #" + long},
		}))
	}
	must(t, w.Close())

	var before, after heapProbe
	to := t.TempDir()
	_, err := Import(t.Context(), to, io.MultiReader(&before, bytes.NewReader(data.Bytes()), &after),
		Limits{Bytes: 1 << 30})
	must(t, err)
	if grown := after.bytes - before.bytes; grown > 6<<20 {
		t.Errorf("the import holds %d MiB", grown>>20)
	}

	if all, _ := os.ReadDir(to); len(all) != dirs {
		t.Errorf("the volume has %d entries, want %d", len(all), dirs)
	}
	for i := range dirs {
		info, err := os.Stat(filepath.Join(to, strconv.Itoa(i)))
		must(t, err)
		if info.Mode().Perm() != 0o750 || info.ModTime().Unix() != int64(i) {
			t.Errorf("directory %d has mode %s and time %s", i, info.Mode(), info.ModTime())
		}
	}

	if _, err := Import(t.Context(), t.TempDir(), &data, Limits{Bytes: 2 << 20}); err == nil {
		t.Error("the list on disk does not count against the volume's capacity")
	}
}

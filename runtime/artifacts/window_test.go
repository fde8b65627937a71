//go:build !race

// The race detector needs more memory for a large window than the download process may have.

package artifacts_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/drover-io/drover/runtime"
)

func TestUnconfinedDownloadsMayHaveLargeWindows(t *testing.T) {
	const frame = "\x28\xb5\x2f\xfd\x00\x98\x1b\x00\x00a" // "aaa", as from zstd --long=29
	path, err := get(t, runtime.Download{Source: serve(t, map[string][]byte{"a.zst": []byte(frame)}) + "/a.zst"})
	if text, _ := os.ReadFile(filepath.Join(path, "a")); string(text) != "aaa" {
		t.Errorf("got %q: %v", text, err)
	}
}

package mountsafe

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/linkswap"
	"github.com/drover-io/drover/internal/testing/memdir"
)

func TestRemovalFollowsNoLinks(t *testing.T) { linkswap.Run(t, "", "a/b/file", RemoveAll) }

func TestRemovesDeepAndWideTreeWithFewDescriptors(t *testing.T) {
	dir := memdir.TempDir(t)
	file := write(t, dir+"/wide/file")
	for i := range batchSize + 1 {
		if err := os.Link(file, fmt.Sprint(file, i)); err != nil {
			t.Fatal(err)
		}
	}
	linkswap.Nest(t, dir+"/wide", 500)

	var old unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &old); err != nil {
		t.Fatal(err)
	}
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 100, Max: old.Max}); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Setrlimit(unix.RLIMIT_NOFILE, &old) }() // within the hard limit

	if err := RemoveAll(dir); err != nil {
		t.Errorf("%.200v", err)
	}
	wantExist(t, false, dir)
}

func TestDetachesMountsInDeepTree(t *testing.T) {
	if !Detects() {
		t.Skip("the kernel has no openat2")
	}
	dir, data := t.TempDir()+"/tree", write(t, t.TempDir()+"/data")
	for _, depth := range []int{maxDepth, maxDepth + 1} {
		bind(t, filepath.Dir(data), dir+strings.Repeat("/d", depth)+"/mnt")
	}

	if err := DetachAndRemove(dir); err != nil {
		t.Error(err)
	}
	wantExist(t, false, dir)
	wantExist(t, true, data)
}

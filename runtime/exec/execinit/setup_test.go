package execinit

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/internal/testing/linkswap"
)

func TestMountPointFollowsNoLinks(t *testing.T) {
	linkswap.Run(t, "local", "a/b/file", func(dir string) error {
		fd, err := openMountPoint(dir + "/local/a/b")
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		return unix.Mkdirat(fd, "mounted", 0o700)
	})
}

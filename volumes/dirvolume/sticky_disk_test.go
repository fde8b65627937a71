package dirvolume

import (
	"os"
	"testing"

	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/internal/testing/linkswap"
)

func TestStickyDiskFollowsNoLinks(t *testing.T) {
	for _, swapped := range []string{"old/alloc", "new/alloc"} {
		linkswap.Run(t, swapped, "data/file", func(dir string) error {
			other := map[string]string{"old/alloc": "/new/alloc/data", "new/alloc": "/old/alloc/data"}[swapped]
			return errs.First(os.MkdirAll(dir+other, 0o755), moveStickyData(dir+"/old", dir+"/new"))
		})
	}
}

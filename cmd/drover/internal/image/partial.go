package image

import (
	"fmt"
	"strings"

	"github.com/drover-io/drover/cmd/drover/internal/cli"
	"github.com/drover-io/drover/state"
)

// warnOfPartialImports names the images whose archive lacks parts of their index, as `docker save` of a pulled image
// does.
func warnOfPartialImports(a *cli.App, images []*state.Image) {
	for _, img := range images {
		if len(img.Missing) > 0 {
			fmt.Fprintf(a.Err, "Warning: the archive has %s only for %s; nodes of other platforms can run it only if "+
				"its registry has the same build\n", formatImageNames(img), strings.Join(img.Platforms, ", "))
		}
	}
}

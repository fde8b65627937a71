package volume

import (
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// kind holds the parts of the volume commands that depend on a volume's type. Every function is optional.
type kind struct {
	types []string // the values of api.VolumeView.Type and of `type` in a file that it handles

	// createFlags adds flags to `volume create`. The returned function applies them to the request. It is called for
	// volumes of every type, so that it can reject flags that do not apply.
	createFlags func(a *cli.App, cmd *cobra.Command) func(req *api.VolumeCreateRequest) error
	// parseFile parses a file of this type for `volume create`, if it is not a host volume specification.
	parseFile func(path string, data []byte) (*api.VolumeCreateRequest, error)
	// fields returns the keys and values that `volume status` prints after the common ones.
	fields func(v *api.VolumeView) []string
	// sections writes what `volume status` prints below the fields.
	sections func(w io.Writer, v *api.VolumeView) error
}

func kinds() []kind {
	return []kind{
		directoryKind(),
		poolKind(),
		networkKind(),
		csiKind(),
	}
}

// kindOf returns the kind that handles a type, or the zero kind.
func kindOf(volumeType string) kind {
	for _, k := range kinds() {
		if slices.Contains(k.types, volumeType) {
			return k
		}
	}
	return kind{}
}

package volume

import (
	"fmt"
	"io"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

// directoryKind handles the volumes that are plain directories.
func directoryKind() kind {
	return kind{
		types:  []string{api.VolumeTypeCreated, api.VolumeTypeHost, api.VolumeTypeNamed},
		fields: directoryFields, sections: writeDirectoryProblem,
	}
}

func directoryFields(v *api.VolumeView) []string {
	capacity, requested := "-", "-"
	if mb := v.RequestedMB(); mb > 0 {
		requested = cli.Bytes(mb<<20) + ", not enforced on disk"
	}
	if v.Capacity > 0 {
		capacity = cli.Bytes(v.Capacity) + ", shared with the rest of its file system"
	}
	return []string{"Node", formatVolumeNodes(v), "Path", cli.OrDash(v.Path), "Capacity", capacity,
		"Requested", requested}
}

func writeDirectoryProblem(w io.Writer, v *api.VolumeView) error {
	if v.Problem == "" {
		return nil
	}
	_, err := fmt.Fprintf(w, "\nThe last operation failed: %s\n", v.Problem)
	return err
}

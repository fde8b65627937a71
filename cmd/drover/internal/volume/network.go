package volume

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/cmd/drover/internal/cli"
)

func networkKind() kind {
	return kind{types: []string{api.VolumeTypeNFS, api.VolumeTypeSMB}, createFlags: networkFlags, fields: networkFields}
}

func networkFlags(_ *cli.App, cmd *cobra.Command) func(*api.VolumeCreateRequest) error {
	var flags api.VolumeCreateRequest
	fs := cmd.Flags()
	fs.StringVar(&flags.Source, "source", "", "network share: HOST:/PATH for nfs, //HOST/SHARE for smb")
	fs.StringArrayVar(&flags.Options, "options", nil, "mount options of a network share, such as vers=4.1,noatime")
	fs.StringVar(&flags.Credentials, "credentials", "",
		"path of the variable with the username and password of an SMB share")
	return func(req *api.VolumeCreateRequest) error {
		req.Source = cmp.Or(flags.Source, req.Source)
		req.Credentials = cmp.Or(flags.Credentials, req.Credentials)
		if len(flags.Options) > 0 {
			req.Options = flags.Options
		}
		if req.DescribesShare() && req.Type != api.VolumeTypeNFS && req.Type != api.VolumeTypeSMB {
			return errors.New("a source, options and credentials require --type nfs or --type smb")
		}
		return nil
	}
}

func networkFields(v *api.VolumeView) []string {
	if v.Network == nil {
		return nil
	}
	fields := []string{"Source", v.Network.Source, "Options", cli.OrDash(strings.Join(v.Network.Options, ","))}
	if v.Type == api.VolumeTypeSMB {
		fields = append(fields, "Credentials", cmp.Or(v.Network.Credentials, "none (guest)"))
	}
	return fields
}

// reportNetworkVolume describes a new network share. No node has contacted its server yet.
func reportNetworkVolume(w io.Writer, v *api.VolumeView) error {
	_, err := fmt.Fprintf(w, "Volume %q refers to %s. Nodes mount it when a task needs it.\n", v.Name, v.Network.Source)
	return err
}

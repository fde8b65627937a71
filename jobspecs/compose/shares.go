package compose

import (
	"cmp"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/drover-io/drover/internal/wording"
	"github.com/drover-io/drover/state/netshare"
)

// noteShare reports how to create the volume for a network share of Docker's local driver, and returns its type. It
// returns "" for any other volume. The password is left out of the job and of the notes.
func (c *converter) noteShare(at string, v types.VolumeConfig) string {
	fsType := v.DriverOpts["type"]
	if cmp.Or(v.Driver, "local") != "local" || fsType != "nfs" && fsType != "nfs4" && fsType != "cifs" {
		return ""
	}
	share, err := netshare.ParseDocker(fsType, v.DriverOpts["device"], v.DriverOpts["o"])
	if err != nil {
		kind := netshare.NFS
		if fsType == "cifs" {
			kind = netshare.SMB
		}
		c.note(at, v.Name+" is a network share whose driver_opts cannot be converted: "+err.Error(),
			"drover volume create "+wording.ShellQuote(v.Name)+" --type "+kind+" --source SOURCE")
		return kind
	}
	var run []string
	create := "drover volume create " + wording.ShellQuote(v.Name) + " --type " + share.Type + " --source " +
		wording.ShellQuote(share.Source())
	if len(share.Options) > 0 {
		create += " --options " + strings.Join(share.Options, ",")
	}
	if login := share.Login; login.Username != "" {
		path := "volumes/" + dnsName(v.Name)
		put := "drover var put " + path + " " + wording.ShellQuote("username="+login.Username)
		if login.Domain != "" {
			put += " " + wording.ShellQuote("domain="+login.Domain)
		}
		run = append(run, put+" password=PASSWORD")
		create += " --credentials " + path
	}
	c.note(at, v.Name+" is a network share: create the volume first", append(run, create)...)
	return share.Type
}

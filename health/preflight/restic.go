//go:build linux

package preflight

import (
	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/restic"
)

// Restic describes the program that off-site backups need.
type Restic struct {
	Path, Version string
	Problem       string // why there is none
}

func findRestic() Restic {
	p, err := restic.Find()
	if err != nil {
		return Restic{Problem: err.Error()}
	}
	return Restic{Path: p.Path, Version: p.Version}
}

// checkRestic does not warn, because only the cluster knows whether this machine takes part in backups.
func checkRestic(r Restic) api.Finding {
	if r.Problem != "" {
		return finding(NameRestic, api.FindingSkipped, "off-site backups cannot run here, because %s", r.Problem)
	}
	return finding(NameRestic, api.FindingOK, "%s, version %s", r.Path, r.Version)
}

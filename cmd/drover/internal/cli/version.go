package cli

import (
	"regexp"
	"runtime/debug"
	"strings"

	"github.com/drover-io/drover/dist"
)

// Version is the version that the linker has set, or "" if it has set none. Package main assigns it at startup, so it
// is "dev" only in tests.
var Version = "dev"

// pseudoVersion matches the version that Go gives an untagged commit, and captures the commit.
var pseudoVersion = regexp.MustCompile(`\d{14}-([0-9a-f]{12})(\+dirty)?$`)

// BuildVersion returns the version of this binary, and the commit unless the version already includes it.
func BuildVersion() (name, commit string) {
	if Version != "" {
		return Version, ""
	}

	info, ok := debug.ReadBuildInfo()
	if !ok {
		return dist.Version(), ""
	}
	return versionFromBuildInfo(dist.Version(), info)
}

// versionFromBuildInfo returns the version and commit of a binary from `go install` or `go build`. Unless the binary is
// the tagged release, its version includes the commit, so that the members of a cluster can tell their builds apart.
func versionFromBuildInfo(release string, info *debug.BuildInfo) (name, commit string) {
	if m := pseudoVersion.FindStringSubmatch(info.Main.Version); m != nil {
		commit = m[1]
	}
	dirty := strings.HasSuffix(info.Main.Version, "+dirty")
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			commit = s.Value[:min(len(s.Value), 12)]
		case "vcs.modified":
			dirty = s.Value == "true"
		}
	}

	tagged := info.Main.Version == "v"+release
	if tagged || commit == "" {
		return release, commit
	}

	name = release + "+g" + commit
	if dirty {
		name += ".dirty"
	}
	return name, ""
}

// VersionLine returns the version in human-readable form.
func VersionLine() string {
	name, commit := BuildVersion()
	if commit != "" {
		name += " (commit " + commit + ")"
	}
	return "Drover " + name
}

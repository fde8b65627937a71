package cli

import (
	"runtime/debug"
	"strings"
)

// Version is the version of this binary. Package main sets it at startup.
var Version = "dev"

// BuildVersion returns the version of this binary, and the commit unless the version already includes it.
func BuildVersion() (name, commit string) {
	info, ok := debug.ReadBuildInfo()
	if Version != "dev" || !ok {
		return Version, ""
	}
	return versionFromBuildInfo(info)
}

// versionFromBuildInfo returns the version and commit that `go install` or `go build` recorded in the binary.
func versionFromBuildInfo(info *debug.BuildInfo) (name, commit string) {
	name = Version
	if v := info.Main.Version; v != "" && v != "(devel)" {
		name = v
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			commit = s.Value[:min(len(s.Value), 12)]
		}
	}
	if strings.Contains(name, commit) {
		return name, ""
	}
	return name, commit
}

// VersionLine returns the version in human-readable form.
func VersionLine() string {
	name, commit := BuildVersion()
	if commit != "" {
		name += " (commit " + commit + ")"
	}
	return "Drover " + name
}

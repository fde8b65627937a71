package cli

import (
	"runtime/debug"
	"testing"
)

// TestVersionFromBuildInfo covers binaries that were built with go install or go build instead of make.
func TestVersionFromBuildInfo(t *testing.T) {
	const commit = "dc63e9f0123456789abcdef0123456789abcdef0"
	for _, c := range []struct{ module, revision, name, commit string }{
		{"v1.2.3", "", "1.2.3", ""},
		{"v1.2.3", commit, "1.2.3", "dc63e9f01234"},
		{"v1.2.3+dirty", commit, "1.2.3+gdc63e9f01234.dirty", ""},
		{"v0.0.0-20260301100000-dc63e9f01234", "", "1.2.3+gdc63e9f01234", ""},
		{"v1.2.4-0.20260301100000-dc63e9f01234", "", "1.2.3+gdc63e9f01234", ""},
		{"v0.0.0-20260301100000-dc63e9f01234+dirty", commit, "1.2.3+gdc63e9f01234.dirty", ""},
		{"(devel)", commit, "1.2.3+gdc63e9f01234", ""},
		{"(devel)", "", "1.2.3", ""},
		{"", "", "1.2.3", ""},
	} {
		info := &debug.BuildInfo{Main: debug.Module{Version: c.module}}
		if c.revision != "" {
			info.Settings = []debug.BuildSetting{{Key: "vcs", Value: "git"}, {Key: "vcs.revision", Value: c.revision}}
		}
		if name, commit := versionFromBuildInfo("1.2.3", info); name != c.name || commit != c.commit {
			t.Errorf("%+v: %q, %q", c, name, commit)
		}
	}
}

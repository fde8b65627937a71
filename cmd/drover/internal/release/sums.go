package release

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/drover-io/drover/state"
	"github.com/drover-io/drover/upgrade"
)

const (
	sumsName     = "SHA256SUMS"
	maxSumsBytes = 1 << 20
)

var (
	sumsLine = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^([0-9a-fA-F]{64}) [ *]?(?:\./)?(.+)$`)
	})
	fileName = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^drover_([0-9A-Za-z.+~-]{1,100})_linux_([0-9a-z]{1,16})\.(tar\.gz|deb|rpm)$`)
	})
)

// entry is a line of SHA256SUMS that describes a file for Linux.
type entry struct {
	name, version string
	arch, format  string // as in state.UpgradeFile
	digest        string
}

func (e entry) matches(f state.UpgradeFile) bool { return e.arch == f.Arch && e.format == f.Format }

// parseSums parses the output of sha256sum. It returns at least one archive, and only files of one version.
func parseSums(text string) ([]entry, error) {
	if isHTML(text) {
		return nil, errHTML
	}

	var entries []entry
	for i, line := range strings.Split(text, "\n") {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		fields := sumsLine().FindStringSubmatch(line)
		if fields == nil {
			return nil, fmt.Errorf("line %d is not a SHA-256 checksum followed by a file name", i+1)
		}
		parts := fileName().FindStringSubmatch(fields[2])
		if parts == nil {
			continue
		}

		e := entry{name: parts[0], version: parts[1], arch: parts[2], format: strings.TrimSuffix(parts[3], "tar.gz"),
			digest: "sha256:" + strings.ToLower(fields[1])}
		switch {
		case slices.Contains(entries, e):
			continue
		case slices.ContainsFunc(entries, func(o entry) bool { return o.name == e.name }):
			return nil, fmt.Errorf("it lists two checksums for %s", e.name)
		case len(entries) > 0 && entries[0].version != e.version:
			return nil, fmt.Errorf("it lists the versions %s and %s; a release must have only one",
				entries[0].version, e.version)
		case len(entries) == upgrade.MaxFiles:
			return nil, fmt.Errorf("it lists more than %d files for Linux", upgrade.MaxFiles)
		}
		entries = append(entries, e)
	}

	if !slices.ContainsFunc(entries, func(e entry) bool { return e.format == "" }) {
		return nil, errors.New("it lists no archive named drover_VERSION_linux_ARCH.tar.gz")
	}
	return entries, nil
}

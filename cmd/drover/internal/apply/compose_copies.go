package apply

import (
	"strings"

	"github.com/drover-io/drover/jobspecs/compose"
)

// isCopy reports whether a volume holds one version of a project's read-only files.
func isCopy(volume string) bool {
	project, _, _ := strings.Cut(volume, ".")
	return strings.HasPrefix(volume, compose.CopyPrefix(project))
}

// succeeds reports whether two volumes are the same, or copies of the same path.
func succeeds(volume, earlier string) bool {
	const contentDigits = 12
	withoutHash := func(name string) string { return name[:max(0, len(name)-contentDigits)] }
	return volume == earlier || (isCopy(volume) && withoutHash(volume) == withoutHash(earlier))
}

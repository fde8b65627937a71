package arch

import "testing"

// maxPackageFiles is the default limit on the number of non-test files in a package.
const maxPackageFiles = 45

// packageFileLimits overrides maxPackageFiles. These limits never rise: a new subject is a new package.
var packageFileLimits = map[string]int{
	"cmd/drover": 10,
	"state":      140,
	"sched":      57,
	"api":        58,
	"api/server": 77,
	"runtime":    56,
}

func TestPackageSizes(t *testing.T) {
	_, all := sources(t)
	files := map[string]int{}
	for _, s := range all {
		if !s.test {
			files[s.dir]++
		}
	}
	for dir, n := range files {
		limit, ok := packageFileLimits[dir]
		if !ok {
			limit = maxPackageFiles
		}
		if n > limit {
			t.Errorf("%s: %d non-test files, limit %d: move a subject to its own package", dir, n, limit)
		}
	}
}

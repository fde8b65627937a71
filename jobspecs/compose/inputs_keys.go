package compose

import (
	"github.com/compose-spec/compose-go/v2/interpolation"
	"github.com/compose-spec/compose-go/v2/tree"
)

// environmentPaths matches the values of the key environment, also in a top-level extension that an anchor shares.
var environmentPaths = []tree.Path{
	"services.*.environment.*", "services.*.environment.[]", "*.environment.*", "*.environment.[]", "*.*", "*.[]",
}

// recordKeys notes into which keys the variables are inserted. The library gives the path of a text only to its casts,
// which it calls right after substitute.
func (v *variables) recordKeys(casts map[tree.Path]interpolation.Cast) {
	record := func(path tree.Path, note func(*variableUse)) {
		casts[path] = func(text string) (any, error) {
			for _, name := range v.substituted {
				note(v.useOf(name))
			}
			return text, nil
		}
	}

	record("services.*.image", func(u *variableUse) { u.inImage = true })
	for _, path := range environmentPaths {
		record(path, func(u *variableUse) { u.inEnvironment++ })
	}
}

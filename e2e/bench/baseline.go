package main

import (
	"context"
	"flag"
	"path/filepath"

	"github.com/drover-io/drover/e2e/released"
)

// maxBaselineRatio is the target for a cost, relative to the last release.
const maxBaselineRatio = 1.1

// addBaselineFlag defines --baseline, for benchmarks that compare with a release.
func addBaselineFlag(f *flag.FlagSet, commit string) *bool {
	return f.Bool("baseline", true, "also measure release "+commit+", which is built from git next to the binary")
}

// releasedBinary returns the path of a release's binary, and builds it if necessary.
func (b *bench) releasedBinary(ctx context.Context, commit string) (string, error) {
	return released.Binary(ctx, filepath.Dir(b.drover), commit)
}

// newRatio adds the ratio of two results that were measured in turn, run by run.
func (b *bench) newRatio(name string, measured, baseline *result, direction string, target float64) *result {
	r := b.newTarget(name, "times", direction, target)
	for i := range min(len(measured.values), len(baseline.values)) {
		r.add(measured.values[i] / baseline.values[i])
	}
	return r
}

package testbed

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

// This file holds command-line helpers shared by the programs that use a testbed (demo, drills, bench).

// SignalContext returns a context that is canceled on SIGINT or SIGTERM.
func SignalContext() (context.Context, context.CancelFunc) {
	return signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
}

// AbsPaths makes paths absolute in place, because machines do not share the program's working directory.
func AbsPaths(paths ...*string) error {
	for _, path := range paths {
		abs, err := filepath.Abs(*path)
		if err != nil {
			return err
		}
		*path = abs
	}
	return nil
}

// SelectByName returns the elements of all that have the given names, in the order of names, or all of them if names is
// empty. The error for an unknown name calls an element kind.
func SelectByName[T any](kind string, all []T, name func(T) string, names []string) ([]T, error) {
	if len(names) == 0 {
		return all, nil
	}
	var out []T
	for _, want := range names {
		i := slices.IndexFunc(all, func(member T) bool { return name(member) == want })
		if i < 0 {
			var known []string
			for _, member := range all {
				known = append(known, name(member))
			}
			return nil, fmt.Errorf("unknown %s %q; choose from %s", kind, want, strings.Join(known, ", "))
		}
		out = append(out, all[i])
	}
	return out, nil
}

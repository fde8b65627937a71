package diskspace

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/drover-io/drover/status/condition"
)

const (
	maxListed = 4
	// ampleBytes is enough free space on a disk that mostly serves other programs, such as that of a workstation.
	ampleBytes = 2 << 30
	// describeTimeout limits the measurement of one directory for a description.
	describeTimeout = 3 * time.Second
)

// consumer is something that occupies disk space.
type consumer struct {
	name    string
	size    Size
	partial bool // the size is a lower bound
}

// describe returns the subject and the message of the condition for the file system of dir. Every user may read the
// message, so it names no job or volume. Both are empty if the cluster hardly uses the disk and has ample space.
func (c *Config) describe(ctx context.Context, dir string, s Space, allocs []Alloc) (subject, message string) {
	of, format := bytesOf, formatBytes
	if s.percent(inodesOf) > s.percent(bytesOf) {
		of, format = inodesOf, func(n int64) string { return fmt.Sprintf("%d inodes", n) }
	}
	largest := func(all []consumer) []consumer {
		all = slices.DeleteFunc(all, func(u consumer) bool { return !u.partial && of(u.size) <= of(s.Total)/100 })
		slices.SortStableFunc(all, func(a, b consumer) int { return cmp.Compare(of(b.size), of(a.size)) })
		return all[:min(len(all), maxListed)]
	}

	byPhase, byID := c.allocConsumers(s, allocs)
	own := append(byPhase, c.dirConsumers(ctx, s)...)
	var ownBytes int64
	for _, u := range own {
		ownBytes += u.size.Bytes
	}
	if s.ample() && ownBytes < s.Free.Bytes/2 {
		return "", ""
	}

	var parts []string
	for _, u := range largest(withRemainder(s, own)) {
		amount := format(of(u.size))
		if u.partial {
			amount = "over " + amount
		}
		parts = append(parts, u.name+" ("+amount+")")
	}

	var users []condition.DiskUser
	for _, u := range largest(byID) {
		users = append(users, condition.DiskUser{AllocID: u.name, Amount: format(of(u.size))})
	}
	return condition.DiskSubject(dir, users), fmt.Sprintf("the disk of %s is %d%% full, with %s free. It holds %s",
		dir, s.UsedPercent(), format(of(s.Free)), strings.Join(parts, ", "))
}

func (s Space) ample() bool { return s.Free.Bytes >= ampleBytes && !s.lowOnInodes() }

func (c *Config) isOn(s Space, path string) bool {
	other, err := c.Stat(path)
	return err == nil && other.Device == s.Device
}

// allocConsumers returns the allocations' directories by phase, and each allocation with its writable layers.
func (c *Config) allocConsumers(s Space, allocs []Alloc) (byPhase, byID []consumer) {
	byPhase = []consumer{
		Running:  {name: "running allocations"},
		Sticky:   {name: "sticky disks of stopped allocations"},
		Finished: {name: "finished allocations"},
	}
	hasDirs := c.isOn(s, filepath.Join(c.DataDir, "client", "allocs"))
	hasLayers := c.isOn(s, c.ImageDir())

	for _, a := range allocs {
		u := consumer{name: a.ID}
		if hasDirs {
			u.size = a.Dir
			byPhase[min(a.Phase, Finished)].size.add(a.Dir)
			if a.Scanning {
				byPhase[min(a.Phase, Finished)].partial = true
			}
		}
		if hasLayers {
			u.size.Bytes += a.Layers
		}
		byID = append(byID, u)
	}
	return byPhase, byID
}

// dirConsumers measures what the agent and containerd keep on a file system, except for allocations.
func (c *Config) dirConsumers(ctx context.Context, s Space) (all []consumer) {
	measure := func(label, path string, skip ...string) {
		if !c.isOn(s, path) {
			return
		}
		ctx, cancel := context.WithTimeout(ctx, describeTimeout)
		defer cancel()
		size, err := Measure(ctx, path, skip...)
		all = append(all, consumer{label + path, size, err != nil})
	}

	const images = "images and containers in "
	entries, _ := os.ReadDir(c.DataDir) // what cannot be listed is part of the remainder
	for _, e := range entries {
		switch path := filepath.Join(c.DataDir, e.Name()); e.Name() {
		case "client":
			measure("", path, "allocs")
		case "containerd":
			measure(images, path, "volumes")
			measure("", filepath.Join(path, "volumes"))
		case "lost+found":
		default:
			measure("", path)
		}
	}

	builtIn := filepath.Join(c.DataDir, "containerd")
	if dir := c.ImageDir(); !strings.HasPrefix(dir, builtIn) || !c.isOn(s, builtIn) {
		measure(images, dir)
	}
	return all
}

// withRemainder adds the used space that the consumers do not explain.
func withRemainder(s Space, all []consumer) []consumer {
	rest := consumer{
		name: "files outside the data directory",
		size: Size{s.Total.Bytes - s.Free.Bytes, s.Total.Inodes - s.Free.Inodes},
	}
	for _, u := range all {
		rest.size.add(Size{-u.size.Bytes, -u.size.Inodes})
		if u.partial {
			rest.name = "files that were not measured"
		}
	}
	return append(all, rest)
}

func formatBytes(n int64) string {
	if n < 10<<30 {
		return fmt.Sprintf("%d MiB", n>>20)
	}
	return fmt.Sprintf("%d GiB", n>>30)
}

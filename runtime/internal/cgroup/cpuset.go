package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Cpusets pins cgroups to CPU cores with the kernel's cpuset controller.
type Cpusets struct {
	Root  string // the cpuset hierarchy with cgroup v1, the unified one with v2
	Cores []int  // available cores, in ascending order
}

// OpenCpusets finds the cpuset controller below the cgroup mount and checks that it works.
func OpenCpusets(mount string) (*Cpusets, error) {
	c := &Cpusets{Root: filepath.Join(mount, "cpuset")}
	file := "cpuset.cpus"
	if _, err := os.Stat(filepath.Join(mount, "cgroup.controllers")); err == nil {
		c.Root, file = mount, "cpuset.cpus.effective"
		if err := writeControl(filepath.Join(mount, "cgroup.subtree_control"), "+cpuset"); err != nil {
			return nil, fmt.Errorf("delegate the cpuset controller: %w", err)
		}
	}
	text, err := os.ReadFile(filepath.Join(c.Root, file))
	if err != nil {
		return nil, fmt.Errorf("find the cpuset controller: %w", err)
	}
	if c.Cores, err = ParseCores(string(text)); err != nil || len(c.Cores) == 0 {
		return nil, fmt.Errorf("read %s: %w", file, errors.Join(err, errors.New("no cores are available")))
	}
	if err := c.probe(); err != nil {
		return nil, fmt.Errorf("test the cpuset controller: %w", err)
	}
	return c, nil
}

// probe creates a cgroup, assigns it a core and removes it.
func (c *Cpusets) probe() error {
	dir, err := os.MkdirTemp(c.Root, "drover-probe-")
	if err != nil {
		return err
	}
	return errors.Join(writeControl(filepath.Join(dir, "cpuset.cpus"), FormatCores(c.Cores[:1])), os.Remove(dir))
}

// Pin restricts the cgroup at path to cores. It returns fs.ErrNotExist if the cgroup does not exist.
func (c *Cpusets) Pin(path string, cores []int) error {
	if err := validatePath(path); err != nil {
		return err
	}
	if err := writeControl(filepath.Join(c.Root, path, "cpuset.cpus"), FormatCores(cores)); err != nil {
		return fmt.Errorf("pin to cores %s: %w", FormatCores(cores), err)
	}
	return nil
}

// writeControl writes to an existing cgroup control file.
func writeControl(file, text string) error {
	f, err := os.OpenFile(file, os.O_WRONLY|os.O_TRUNC, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Close())
}

// maxCore limits core numbers, so that a short range cannot exhaust memory.
const maxCore = 1 << 16

// FormatCores formats cores in the kernel's list format, such as "0-2,5".
func FormatCores(cores []int) string {
	sorted := slices.Compact(slices.Sorted(slices.Values(cores)))
	var parts []string
	for i := 0; i < len(sorted); {
		last := i
		for last+1 < len(sorted) && sorted[last+1] == sorted[last]+1 {
			last++
		}
		part := strconv.Itoa(sorted[i])
		if last > i {
			part += "-" + strconv.Itoa(sorted[last])
		}
		parts = append(parts, part)
		i = last + 1
	}
	return strings.Join(parts, ",")
}

// ParseCores parses the kernel's list format. The result is sorted and has no duplicates.
func ParseCores(text string) ([]int, error) {
	var cores []int
	for _, part := range strings.Split(strings.TrimSpace(text), ",") {
		if part = strings.TrimSpace(part); part == "" {
			continue
		}
		first, last, isRange := strings.Cut(part, "-")
		if !isRange {
			last = first
		}
		lo, err := strconv.Atoi(first)
		hi, err2 := strconv.Atoi(last)
		if err != nil || err2 != nil || lo < 0 || hi < lo || hi > maxCore {
			return nil, fmt.Errorf("%q is not a list of cores such as \"0-2,5\"", text)
		}
		for c := lo; c <= hi; c++ {
			cores = append(cores, c)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(cores))), nil
}

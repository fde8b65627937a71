package host

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// cpuSample is the interval over which CPU utilization is measured.
const cpuSample = 100 * time.Millisecond

// Usage is the utilization of a host. It converts to runtime.HostUse, which documents the fields.
type Usage struct {
	Uptime     time.Duration
	CPUPercent float64
	Cores      int
	Load       [3]float64
	MemTotal   uint64
	MemUsed    uint64
	DiskTotal  uint64
	DiskUsed   uint64
	RSS        uint64
}

// Measure returns the utilization of the host whose /proc is below root, of the file system that holds dir, and of the
// process pid. It blocks for cpuSample.
func Measure(ctx context.Context, root, dir string, pid int) (Usage, error) {
	u := Usage{Cores: runtime.NumCPU()}
	proc := func(name string) ([]string, error) {
		data, err := os.ReadFile(filepath.Join(root, "proc", name))
		return strings.Fields(string(data)), err
	}
	uptime, err := proc("uptime")
	if err != nil {
		return u, err
	}
	u.Uptime = time.Duration(parseField(uptime, 0) * float64(time.Second))
	load, err := proc("loadavg")
	if err != nil {
		return u, err
	}
	for i := range u.Load {
		u.Load[i] = parseField(load, i)
	}
	if err := u.memory(root); err != nil {
		return u, err
	}
	if statm, err := proc(strconv.Itoa(pid) + "/statm"); err == nil {
		u.RSS = uint64(parseField(statm, 1)) * uint64(os.Getpagesize())
	}
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return u, fmt.Errorf("measure the file system of %s: %w", dir, err)
	}
	u.DiskTotal = st.Blocks * uint64(st.Bsize)
	u.DiskUsed = u.DiskTotal - st.Bfree*uint64(st.Bsize)
	u.CPUPercent, err = cpuPercent(ctx, root)
	return u, err
}

// parseField returns fields[i] as a number, or 0 if it is missing or invalid.
func parseField(fields []string, i int) float64 {
	if i >= len(fields) {
		return 0
	}
	n, err := strconv.ParseFloat(fields[i], 64)
	if err != nil {
		return 0
	}
	return n
}

func (u *Usage) memory(root string) error {
	data, err := os.ReadFile(filepath.Join(root, "proc/meminfo"))
	if err != nil {
		return err
	}
	var available uint64
	for _, line := range strings.Split(string(data), "\n") {
		fields := strings.Fields(line)
		if len(fields) < 2 {
			continue
		}
		switch n := uint64(parseField(fields, 1)) << 10; fields[0] {
		case "MemTotal:":
			u.MemTotal = n
		case "MemAvailable:":
			available = n
		}
	}
	u.MemUsed = u.MemTotal - min(available, u.MemTotal)
	return nil
}

// cpuPercent measures the utilization of all cores over cpuSample.
func cpuPercent(ctx context.Context, root string) (float64, error) {
	busy0, total0, err := cpuTimes(root)
	if err != nil {
		return 0, err
	}
	t := time.NewTimer(cpuSample)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return 0, ctx.Err()
	case <-t.C:
	}
	busy1, total1, err := cpuTimes(root)
	if err != nil || total1 <= total0 {
		return 0, err
	}
	return 100 * min(1, max(0, (busy1-busy0)/(total1-total0))), nil
}

// cpuTimes returns the busy and total ticks, summed over all cores.
func cpuTimes(root string) (busy, total float64, err error) {
	data, err := os.ReadFile(filepath.Join(root, "proc/stat"))
	if err != nil {
		return 0, 0, err
	}
	first, _, _ := strings.Cut(string(data), "\n")
	fields := strings.Fields(first)
	for i := 1; i < len(fields) && i <= 8; i++ { // guest time is counted in user time
		n := parseField(fields, i)
		total += n
		if i != 4 && i != 5 { // idle and iowait
			busy += n
		}
	}
	return busy, total, nil
}

package gauge

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// machineLine is the JSON description of the host.
type machineLine struct {
	CPU        string  `json:"cpu"`
	Cores      int     `json:"cores"`
	MemoryGB   float64 `json:"memory_gb"`
	Kernel     string  `json:"kernel"`
	OS         string  `json:"os"`
	Disk       string  `json:"disk"`
	FileSystem string  `json:"file_system"`
	FsyncMS    float64 `json:"fsync_ms"` // median of a 4 KiB append and fsync
	Load       string  `json:"load"`     // 1, 5 and 15 minute averages, before the first benchmark
}

// PrintMachine prints the MACHINE {…} line, which describes the host and the disk that holds dir.
func PrintMachine(dir string) error {
	fsync, err := fsyncTime(dir)
	if err != nil {
		return err
	}
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return err
	}
	disk, fileSystem := DiskOf(dir)
	text, err := json.Marshal(machineLine{
		CPU: field("/proc/cpuinfo", "model name"), Cores: runtime.NumCPU(),
		MemoryGB: round3(float64(uint64(info.Totalram)*uint64(info.Unit)) / 1e9),
		Kernel:   firstLine("/proc/sys/kernel/osrelease"), OS: strings.Trim(envValue("/etc/os-release", "PRETTY_NAME"),
			`"`),
		Disk: disk, FileSystem: fileSystem, FsyncMS: round3(fsync.Seconds() * 1e3), Load: loadAverages(),
	})
	if err != nil {
		return err
	}
	fmt.Println("MACHINE " + string(text))
	return nil
}

// loadAverages returns the host's load averages, which show whether other work disturbed a measurement.
func loadAverages() string {
	f := strings.Fields(firstLine("/proc/loadavg"))
	return strings.Join(f[:min(3, len(f))], " ")
}

func firstLine(path string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return "unknown"
	}
	line, _, _ := strings.Cut(string(b), "\n")
	return strings.TrimSpace(line)
}

// field returns the value of the first "name : value" line of a file.
func field(path, name string) string { return lookup(path, name, ":") }

// envValue returns the value of the first "name=value" line of a file.
func envValue(path, name string) string { return lookup(path, name, "=") }

func lookup(path, name, separator string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		return "unknown"
	}
	for line := range strings.Lines(string(b)) {
		if key, value, ok := strings.Cut(line, separator); ok && strings.TrimSpace(key) == name {
			return strings.TrimSpace(value)
		}
	}
	return "unknown"
}

// DiskOf returns the device that holds a directory and the type of its file system.
func DiskOf(dir string) (device, fileSystem string) {
	var st unix.Stat_t
	if err := unix.Stat(dir, &st); err != nil {
		return "unknown", "unknown"
	}
	major, minor := unix.Major(st.Dev), unix.Minor(st.Dev)
	b, err := os.ReadFile("/proc/self/mountinfo")
	if err != nil {
		return "unknown", "unknown"
	}
	want := fmt.Sprintf("%d:%d", major, minor)
	device, fileSystem = "none", "unknown"
	for line := range strings.Lines(string(b)) {
		// 36 35 98:0 /root /mount options - ext4 /dev/vda rw
		head, tail, _ := strings.Cut(line, " - ")
		h, t := strings.Fields(head), strings.Fields(tail)
		if len(h) > 2 && h[2] == want && len(t) > 1 {
			device, fileSystem = t[1], t[0]
			break
		}
	}
	return device, fileSystem
}

// fsyncTime returns the median time of an append and fsync in dir, which is the minimum cost of an acknowledged write.
func fsyncTime(dir string) (time.Duration, error) {
	f, err := os.CreateTemp(dir, "fsync-")
	if err != nil {
		return 0, err
	}
	defer func() {
		_ = f.Close()           // the contents are not used
		_ = os.Remove(f.Name()) // the directory is removed at the end anyway
	}()
	block := make([]byte, 4096)
	var took []time.Duration
	for range 100 {
		start := time.Now()
		if _, err := f.Write(block); err != nil {
			return 0, err
		}
		if err := f.Sync(); err != nil {
			return 0, err
		}
		took = append(took, time.Since(start))
	}
	slices.Sort(took)
	return took[len(took)/2], nil
}

// Usage is the resource usage of a process.
type Usage struct {
	CPU time.Duration // user and system
	RSS int64         // current resident set size, in bytes
}

// ReadUsage reads the usage of a process from /proc/PID/stat.
func ReadUsage(pid int) (Usage, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return Usage{}, err
	}
	text := string(b)
	f := strings.Fields(text[strings.LastIndexByte(text, ')')+1:]) // the name may contain spaces and parentheses
	if len(f) < 22 {
		return Usage{}, fmt.Errorf("read /proc/%d/stat: %d fields", pid, len(f))
	}
	var ticks, pages int64
	for _, x := range []struct {
		at  int
		sum *int64
	}{{11, &ticks}, {12, &ticks}, {21, &pages}} {
		n, err := strconv.ParseInt(f[x.at], 10, 64)
		if err != nil {
			return Usage{}, fmt.Errorf("read /proc/%d/stat: %w", pid, err)
		}
		*x.sum += n
	}
	const ticksPerSecond = 100 // USER_HZ, on every Linux architecture that Go supports
	cpu := time.Duration(ticks) * time.Second / ticksPerSecond
	return Usage{CPU: cpu, RSS: pages * int64(os.Getpagesize())}, nil
}

// CPUTime returns the CPU time of a process. It has a resolution of nanoseconds, unlike Usage.CPU.
func CPUTime(pid int) (time.Duration, error) {
	const schedClock = 2 // CPUCLOCK_SCHED; the clock ID is computed as in clock_getcpuclockid(3)
	var t unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|schedClock), &t); err != nil {
		return 0, fmt.Errorf("read the CPU time of process %d: %w", pid, err)
	}
	return time.Duration(t.Nano()), nil
}

// round3 rounds to three decimal places.
func round3(v float64) float64 { return math.Round(v*1000) / 1000 }

package cgroup

import (
	"os"
	"path/filepath"
	"testing"
)

func TestReadUsage(t *testing.T) {
	want := Usage{CPUNanos: 5000, MemoryBytes: 700, MemoryRSS: 500, MemoryCache: 400, Pids: 7, ThrottledPeriods: 2,
		ThrottledNanos: 3000, DiskRead: 11, DiskWritten: 22, SystemNanos: 1000}
	for v2, files := range map[bool]map[string]string{
		true: {
			"cpu.stat":       "usage_usec 5\nsystem_usec 1\nnr_throttled 2\nthrottled_usec 3\n",
			"memory.stat":    "anon 500\nfile_mapped 1\ninactive_file 300\nfile 400\n",
			"memory.current": "1000\n", "memory.max": "max\n", "pids.current": "7\n",
			"io.stat": "8:0 rbytes=1 wbytes=2 rios=9\n8:16 rbytes=10 wbytes=20 rios=9\n",
		},
		false: {
			"cpuacct.usage_sys": "1000\n",
			"cpuacct.usage":     "5000\n", "cpu.stat": "nr_periods 9\nnr_throttled 2\nthrottled_time 3000\n",
			"memory.stat": "rss 1\ntotal_cache 400\ntotal_rss_huge 1\ntotal_rss 500\ntotal_inactive_file " +
				"300\n",
			"memory.usage_in_bytes": "1000\n", "memory.limit_in_bytes": "9223372036854771712\n", "pids.current": "7\n",
			"blkio.throttle.io_service_bytes_recursive": "8:0 Read 11\n8:0 Write 22\nTotal 33\n",
		},
	} {
		dir := t.TempDir()
		at := func(string) string { return dir }
		if got := ReadUsage(v2, at); got != (Usage{}) {
			t.Errorf("v2 %t: got %+v without files, want zeros", v2, got)
		}
		for name, text := range files {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got := ReadUsage(v2, at); got != want {
			t.Errorf("v2 %t: got %+v, want %+v", v2, got, want)
		}
	}
}

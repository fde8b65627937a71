package logindex

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/drover-io/drover/runtime/tasklog"
)

// sampler simulates a task's files. Times are milliseconds since the epoch.
type sampler struct {
	*Index
	t     *testing.T
	files [2]File
}

func newSampler(t *testing.T) *sampler {
	s := &sampler{t: t, Index: &Index{dir: t.TempDir()}}
	s.reopen()
	s.sample(0)
	return s
}

func (s *sampler) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *sampler) reopen() {
	s.must(s.Save())
	var err error
	s.Index, err = Open(s.dir, "t", s.files, false)
	s.must(err)
}

func (s *sampler) write(stream tasklog.Stream, ms int64) {
	s.files[stream] = File{Size: s.files[stream].Size + 10, ModTime: ms * 1e6}
}

func (s *sampler) sample(ms int64) { s.Sample(time.UnixMilli(ms), s.files) }

func (s *sampler) writeAndSample(times ...int64) {
	for _, ms := range times {
		s.write(tasklog.Stdout, ms)
		s.sample(ms)
	}
}

// want checks the times of all marks in their order. Approximate ones start with a tilde.
func (s *sampler) want(want string) {
	s.t.Helper()
	var marks []Mark
	for stream, size := range s.Sizes() {
		if size > 0 {
			marks = append(marks, s.Marks(tasklog.Stream(stream), 0, size)...)
		}
	}
	slices.SortFunc(marks, func(a, b Mark) int { return cmp.Compare(a.Order, b.Order) })

	var times []string
	for _, m := range marks {
		times = append(times, fmt.Sprint(map[bool]string{true: "~"}[m.Approximate], m.At/1e6))
	}
	if got := strings.Join(times, " "); got != want {
		s.t.Errorf("got %s, want %s", got, want)
	}
}

func (s *sampler) wantSince(ms, want int64) {
	s.t.Helper()
	if got, err := s.Since(tasklog.Stdout, time.UnixMilli(ms)); err != nil || got != want {
		s.t.Errorf("Since(%d) = %d, %v; want %d", ms, got, err, want)
	}
}

func TestModificationTimesOrderOneSample(t *testing.T) {
	s := newSampler(t)
	s.write(tasklog.Stderr, 100)
	s.write(tasklog.Stdout, 110)
	s.sample(400)
	s.want("100 110")
}

func TestClockStepsBack(t *testing.T) {
	s := newSampler(t)
	s.writeAndSample(1000, 2000, 3000)
	s.write(tasklog.Stderr, 400)
	s.sample(400)
	s.writeAndSample(500, 900)
	s.reopen()
	s.sample(950)

	s.want("1000 2000 3000 400 500 900")
	s.wantSince(800, 40)
	s.wantSince(3000, 20) // a follower resumes
}

func TestAgentDown(t *testing.T) {
	s := newSampler(t)
	s.writeAndSample(100)
	s.write(tasklog.Stderr, 5000)
	s.write(tasklog.Stdout, 9000)
	s.reopen()
	s.sample(60_000)
	s.writeAndSample(60_100)
	s.want("100 ~5000 ~9000 60100")
}

func TestPowerFailure(t *testing.T) {
	s := newSampler(t)
	s.writeAndSample(100, 200)
	durable := s.files
	s.writeAndSample(300)
	s.must(s.Save())
	s.must(os.Truncate(s.path("stdout"), 1000))

	s.files = durable
	s.reopen()
	s.sample(9000)
	s.writeAndSample(9100)
	s.reopen()
	s.want("100 200 9100")
}

func TestTextIndex(t *testing.T) {
	s := newSampler(t)
	text := "1000000 0 0 1\n2000000 10 0 0\n3000000 10 10 2\n9000000 20 10 0\n12 x"
	s.must(os.WriteFile(filepath.Join(s.dir, "t"), []byte(text), 0o600))
	s.files = [2]File{{20, 4e6}, {10, 3e6}}
	for range 2 {
		s.reopen()
		s.want("~2 ~3 ~4")
		want := []Run{{1, tasklog.Offsets{}}, {2, tasklog.Offsets{10, 10}}}
		if got := s.Runs(); !slices.Equal(got, want) {
			t.Errorf("runs are %v, want %v", got, want)
		}
	}
}

func TestMarksWaitForDisk(t *testing.T) {
	s := newSampler(t)
	s.must(os.Mkdir(s.path("stdout"), 0o700))
	for i := range int64(2 * maxUnsaved) {
		s.writeAndSample(i + 1)
	}
	if err := s.Save(); err == nil || len(s.streams[0].recent) != maxUnsaved {
		t.Errorf("Save = %v with %d marks in memory", err, len(s.streams[0].recent))
	}

	s.must(os.Remove(s.path("stdout")))
	s.reopen()
	s.wantSince(1001, 10_000)
	if last := s.streams[0].last(); !last.Approximate || last.End != s.files[0].Size {
		t.Errorf("the last mark is %+v", last)
	}
}

func TestIndexIsBoundedWithoutThinning(t *testing.T) {
	const marks, limit = 50_000, 10_000 * markSize
	s := newSampler(t)
	for i := int64(1); i <= marks; i++ {
		s.writeAndSample(i * 1000)
		if i%1000 == 0 {
			s.must(s.Save())
			excess, err := s.Excess(tasklog.Stdout, limit)
			s.must(err)
			s.must(s.Trim(tasklog.Stdout, excess))
		}
	}

	info, err := os.Stat(s.path("stdout"))
	s.must(err)
	if info.Size() > limit || len(s.streams[0].recent) > recentMarks {
		t.Errorf("%d bytes on disk, %d marks in memory", info.Size(), len(s.streams[0].recent))
	}
	for i := int64(marks - 6000); i < marks; i += 499 {
		s.wantSince(i*1000+1, i*10)
	}
}

// FuzzOpen checks that all output has a time, whatever the index files contain.
func FuzzOpen(f *testing.F) {
	f.Add(Mark{End: 5, At: 1, Order: 1}.appendTo(nil), []byte(`{"Base":[1,2]}`), []byte("1 9 0 1\n"))
	f.Add(make([]byte, 100), []byte(`{"Base":[-1`), []byte("1 -9"))
	f.Fuzz(func(t *testing.T, marks, layout, text []byte) {
		s := newSampler(t)
		for name, data := range map[string][]byte{".t.stdout": marks, ".t.json": layout, "t": text} {
			s.must(os.WriteFile(filepath.Join(s.dir, name), data, 0o600))
		}
		s.write(tasklog.Stdout, 1)
		s.Index, _ = Open(s.dir, "t", s.files, false)
		s.sample(2)

		from, to := s.Base()[0], s.Sizes()[0]
		if got := s.Marks(tasklog.Stdout, from, to); to-from != 10 || got[len(got)-1].End < to {
			t.Errorf("the bytes from %d to %d have the marks %v", from, to, got)
		}
	})
}

func TestTasksCreateTheirDirectoryConcurrently(t *testing.T) {
	for range 100 {
		dir := filepath.Join(t.TempDir(), "marks")
		var tasks sync.WaitGroup
		for _, task := range []string{"a", "b", "c", "d"} {
			tasks.Go(func() {
				x := &Index{dir: dir, task: task}
				x.StartRun(Run{Number: 1})
				if err := x.Save(); err != nil {
					t.Error(err)
				}
			})
		}
		tasks.Wait()
	}
}

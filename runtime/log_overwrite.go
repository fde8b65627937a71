package runtime

import (
	"errors"
	"hash/crc32"
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/internal/logindex"
	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/runtime/tasklog"
)

const (
	// logChecksumSize is how much of each end of a file is compared to detect that it was overwritten.
	logChecksumSize = 4 << 10
	// logVerifyInterval is how often a long file that grows is compared while nobody reads it.
	logVerifyInterval = 2 * time.Second
	// minLogSpace is the free disk space below which a task's writes may be failing.
	minLogSpace = 16 << 20
)

// detectOverwrite records a truncation, even if the size does not show it, as when a task repeats `date >/dev/stdout`.
// It leaves errors for readers to report.
func (l *taskLog) detectOverwrite(s tasklog.Stream, file logindex.File) {
	f, err := safefs.Open(l.dir, l.rel[s], unix.O_RDONLY, 0)
	if err != nil {
		return
	}
	defer f.Close()

	oldHead, oldTail := l.index.Checksums(s)
	log := logFile{File: f, base: l.index.Base()[s], size: file.Size, buf: make([]byte, logChecksumSize)}

	onlyTimeChanged := l.onlyTimeChanged(s, file)
	touched := onlyTimeChanged && log.wasTouched()

	// The new checksums come first, so that a concurrent rewrite contradicts either them or the old ones.
	head, tail := log.checksums(oldHead.Offset)
	overwritten := l.index.Growth(s, file) < 0 || log.contradicts(oldHead) || log.contradicts(oldTail)
	truncated, known := l.index.Sentinel(s).Check(f)
	lacksSentinel := !known && l.index.Growth(s, file) > 0
	needsSentinel := truncated || overwritten || lacksSentinel // a truncation frees it after changing the size
	if !known || truncated && l.writeMayHaveFailed(s, log) {
		truncated = onlyTimeChanged && !touched && l.writtenAtOnce(s) && log.wasRepeated()
	}

	if needsSentinel {
		l.setSentinel(s)
	}
	if overwritten || truncated {
		l.index.Truncate(s)
		log.base = l.index.Base()[s]
		head, tail = log.checksums(log.base)
	}

	l.index.SetChecksums(s, head, tail)
}

// onlyTimeChanged reports whether a file has its last size and a new modification time.
func (l *taskLog) onlyTimeChanged(s tasklog.Stream, file logindex.File) bool {
	sameSize := file.Size == l.sampled[s].Size && l.index.Growth(s, file) == 0
	return sameSize && file != l.sampled[s]
}

// setSentinel makes the next truncation of a file detectable. If that fails, detectOverwrite compares only the file's
// times and content.
func (l *taskLog) setSentinel(s tasklog.Stream) {
	var sentinel logindex.Sentinel
	if f, err := safefs.Open(l.dir, l.rel[s], unix.O_WRONLY, 0); err == nil {
		defer f.Close()
		sentinel = logindex.SetSentinel(f)
	}
	l.index.SetSentinel(s, sentinel)
}

// writeMayHaveFailed reports whether a missing sentinel proves nothing, because ext4 also frees it when a write finds
// no space. The disk may have space again, so the checksums decide for a long log that took time to write.
func (l *taskLog) writeMayHaveFailed(s tasklog.Stream, log logFile) bool {
	head, _ := l.index.Checksums(s)
	hardToRepeat := head.Size == logChecksumSize && !l.writtenAtOnce(s)
	return hardToRepeat || log.diskIsFull()
}

// writtenAtOnce reports whether a file's output took so little time that a task could repeat it between two samples.
func (l *taskLog) writtenAtOnce(s tasklog.Stream) bool {
	start, end := l.index.Base()[s], l.index.Sizes()[s]
	if start == end {
		return false
	}

	first, last := l.index.Marks(s, start, start+1)[0], l.index.Marks(s, end-1, end)[0]
	return time.Duration(last.At-first.At) <= quietSampleInterval
}

// logFile is an open log file as of a sample.
type logFile struct {
	*os.File
	base int64 // the offset at which the file starts
	size int64
	buf  []byte
}

// checksums returns the checksums of the oldest output from an offset on, and of the newest.
func (f logFile) checksums(from int64) (head, tail logindex.Checksum) {
	end := f.base + f.size
	from = min(max(from, f.base), end)
	head, err := f.checksum(from, end)
	if err == nil && head.Size > 0 && f.buf[0] == 0 { // holes read as zeros; seeking them can wait for a writer
		var first int64
		first, err = firstData(f.File, f.size)
		from = min(max(from, f.base+first), end)
		head, _ = f.checksum(from, end)
	}

	tail, tailErr := f.checksum(max(from, end-logChecksumSize), end)
	if err != nil || tailErr != nil {
		return logindex.Checksum{}, logindex.Checksum{}
	}
	return head, tail
}

// checksum covers at most logChecksumSize bytes between two offsets. If the file has shrunk, it matches no later state.
func (f logFile) checksum(from, to int64) (logindex.Checksum, error) {
	data := f.buf[:max(0, min(to-from, logChecksumSize))]
	n, err := f.ReadAt(data, from-f.base)
	if err != nil && !errors.Is(err, io.EOF) {
		return logindex.Checksum{}, err
	}
	return logindex.Checksum{Offset: from, Size: uint(len(data)), Sum: crc32.ChecksumIEEE(data[:n])}, nil
}

// contradicts reports whether the output that a checksum covers has changed, other than by trimming.
func (f logFile) contradicts(old logindex.Checksum) bool {
	end := old.Offset + int64(old.Size)
	if old.Size == 0 || old.Offset < f.base || end > f.base+f.size {
		return false
	}
	if now, err := f.checksum(old.Offset, end); err != nil || now == old {
		return false
	}

	first, err := unix.Seek(int(f.Fd()), 0, unix.SEEK_DATA)
	return err != nil || f.base+first <= old.Offset
}

// wasTouched reports whether the times were set as by touch(1). It must precede reads, which change the access time.
func (f logFile) wasTouched() bool {
	var st unix.Stat_t
	return unix.Fstat(int(f.Fd()), &st) == nil && st.Atim == st.Mtim
}

// wasRepeated reports whether a file with a new modification time and its old size was written again, by ruling out the
// other causes of such a time.
func (f logFile) wasRepeated() bool {
	// An append sets the time before the size. Seeking takes the inode's lock, and so waits for the append.
	first, err := firstData(f.File, f.size)
	if trimmed := first > 0; err != nil || trimmed || f.size == 0 {
		return false
	}

	var st unix.Stat_t
	if unix.Fstat(int(f.Fd()), &st) != nil {
		return false
	}

	appended := st.Size != f.size
	return !appended && !f.diskIsFull()
}

// diskIsFull reports whether writes to the file may be failing.
func (f logFile) diskIsFull() bool {
	var disk unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &disk) != nil {
		return true
	}
	return disk.Blocks > 0 && disk.Bavail*uint64(disk.Bsize) < minLogSpace
}

package proxy

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// The access log keeps the newest maxLogSize bytes. It is trimmed when it exceeds that by logTrimSlack.
	maxLogSize, logTrimSlack = 64 << 20, 4 << 20
	// maxBuffered limits the bytes that wait for a slow disk. Further lines are dropped.
	maxBuffered = 1 << 20
	// Lines are written every flushInterval, and as soon as flushSize bytes are waiting.
	flushInterval, flushSize = 500 * time.Millisecond, 64 << 10
	// maxField limits the length of each field, most of which the client controls.
	maxField = 2048
)

// accessLog writes one line of JSON per request. Requests never wait for the disk.
type accessLog struct {
	file *os.File      // nil disables the log
	due  chan struct{} // signals that flushSize is reached; capacity 1

	mu      sync.Mutex
	lines   []byte
	lost    int    // lines dropped because the buffer was full or a write failed
	failure error  // of the last write
	millis  int64  // the Unix time of the last line
	time    []byte // the same, formatted
}

// appendTime formats each millisecond only once. The caller must hold l.mu.
func (l *accessLog) appendTime(b []byte, t time.Time) []byte {
	if t.UnixMilli() != l.millis {
		l.millis, l.time = t.UnixMilli(), t.UTC().AppendFormat(l.time[:0], "2006-01-02T15:04:05.000Z")
	}
	return append(b, l.time...)
}

// add buffers the line for a request.
func (l *accessLog) add(r *request, req *http.Request) {
	if l.file == nil {
		return
	}
	elapsed := time.Since(r.start)
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.lines) > maxBuffered {
		l.lost++
		return
	}
	b := append(l.lines, `{"time":"`...)
	b = l.appendTime(b, r.start)
	b = appendField(b, `","namespace":`, r.route.service.Namespace)
	b = appendField(b, `,"service":`, r.route.service.Name)
	if r.backend != nil {
		b = appendField(b, `,"alloc":`, r.backend.alloc)
	}
	b = appendField(b, `,"client":`, clientIP(req))
	b = appendField(b, `,"method":`, req.Method)
	b = appendField(b, `,"host":`, req.Host)
	b = appendField(b, `,"uri":`, req.RequestURI)
	b = appendField(b, `,"agent":`, req.UserAgent())
	if r.err != nil {
		b = appendField(b, `,"error":`, r.err.Error())
	}
	b = strconv.AppendInt(append(b, `,"status":`...), int64(r.status), 10)
	b = strconv.AppendInt(append(b, `,"bytes":`...), r.bytes, 10)
	b = strconv.AppendFloat(append(b, `,"ms":`...), float64(elapsed.Microseconds())/1000, 'f', -1, 64)
	l.lines = append(b, '}', '\n')
	if len(l.lines) >= flushSize {
		select {
		case l.due <- struct{}{}:
		default:
		}
	}
}

func appendField(b []byte, name, value string) []byte {
	b = append(b, name...)
	value = value[:min(len(value), maxField)]
	for i := range len(value) {
		if c := value[i]; c < ' ' || c > '~' || c == '"' || c == '\\' {
			quoted, _ := json.Marshal(value) // never fails
			return append(b, quoted...)
		}
	}
	return append(append(append(b, '"'), value...), '"')
}

// Log writes the access log until ctx is canceled.
func (p *Proxy) Log(ctx context.Context) error {
	l := p.accessLog
	if l.file == nil {
		return nil
	}
	t := time.NewTicker(flushInterval)
	defer t.Stop()
	var spare []byte
	for {
		select {
		case <-ctx.Done():
		case <-t.C:
		case <-l.due:
		}
		l.mu.Lock()
		lines, lost := l.lines, l.lost
		l.lines, l.lost = spare[:0], 0
		l.mu.Unlock()

		buffered := len(lines)
		if lost > 0 {
			lines = fmt.Appendf(lines, `{"time":%q,"lost":%d}`+"\n", time.Now().UTC().Format(time.RFC3339), lost)
		}
		err := l.write(lines)
		if ctx.Err() != nil {
			return err
		}

		l.mu.Lock()
		l.failure = err
		if err != nil { // the count is written next, which also shows when the disk works again
			l.lost += lost + bytes.Count(lines[:buffered], []byte{'\n'})
		}
		l.mu.Unlock()
		spare = lines
	}
}

// LogError returns why the access log cannot be written, or nil.
func (p *Proxy) LogError() error {
	p.accessLog.mu.Lock()
	defer p.accessLog.mu.Unlock()
	return p.accessLog.failure
}

func (l *accessLog) write(lines []byte) error {
	if len(lines) == 0 {
		return nil
	}
	if _, err := l.file.Write(lines); err != nil {
		return fmt.Errorf("write the access log: %w", err)
	}
	return l.trim()
}

// trim frees the oldest part of the file by punching a hole, so that the offsets of readers stay valid.
func (l *accessLog) trim() error {
	var st unix.Stat_t
	if err := unix.Fstat(int(l.file.Fd()), &st); err != nil || st.Blocks*512 < maxLogSize+logTrimSlack {
		return err
	}
	err := unix.Fallocate(int(l.file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, 0,
		(st.Size-maxLogSize)&^(1<<12-1))
	if errors.Is(err, unix.EOPNOTSUPP) { // without hole punching, discard the whole log
		err = l.file.Truncate(0)
	}
	return err
}

package apiserver

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/internal/pause"
)

func fileHandlers() handlers {
	return handlers{
		"alloc.fs.ls":     respond(listFiles),
		"alloc.fs.stat":   respond(statFile),
		"alloc.fs.cat":    catFile,
		"alloc.fs.readat": readFileAt,
		"alloc.fs.stream": streamFile,
		"alloc.fs.pack":   packFiles,
		"alloc.fs.unpack": unpackFiles,
	}
}

const (
	// followInterval is how often a followed file is polled.
	followInterval = 250 * time.Millisecond
	// maxFileChunk limits the size of one read.
	maxFileChunk = 64 << 10
)

// files returns the files of the allocation in the URL path, and the requested file path.
func (c *call) files() (Files, string, error) {
	f, err := c.s.b.Inside.Files(c.id(), c.query.Get("task"))
	return f, cmp.Or(c.query.Get("path"), "/"), err
}

func listFiles(c *call) ([]api.FileInfo, error) {
	f, path, err := c.files()
	if err != nil {
		return nil, err
	}
	return f.List(path)
}

func statFile(c *call) (api.FileInfo, error) {
	f, path, err := c.files()
	if err != nil {
		return api.FileInfo{}, err
	}
	return f.Stat(path)
}

// openFile opens the file that the request names.
func (c *call) openFile() (File, string, error) {
	f, path, err := c.files()
	if err != nil {
		return nil, "", err
	}
	file, err := f.Open(path)
	return file, path, err
}

// startDownload sets the headers of a response that a browser must not render, and returns its writer.
func (c *call) startDownload(kind string) flushWriter {
	h := c.w.Header()
	h.Set("Content-Type", kind)
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Content-Disposition", "attachment")
	c.setHeaders(h)
	return flushWriter{c.w}
}

// catFile sends a whole file.
func catFile(c *call) error { return c.sendFile(0, 1<<62) }

// readFileAt sends a part of a file.
func readFileAt(c *call) error {
	p := parser{values: c.query}
	offset := int64(min(p.uint("offset"), 1<<62))
	limit := int64(min(p.uint("limit"), 1<<62))
	if p.err != nil {
		return p.err
	}
	if !c.query.Has("limit") {
		limit = 1 << 62
	}
	return c.sendFile(offset, limit)
}

func (c *call) sendFile(offset, limit int64) error {
	file, _, err := c.openFile()
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // read-only
	w := c.startDownload("application/octet-stream")
	if _, err := io.Copy(w, io.NewSectionReader(file, offset, limit)); err != nil {
		return err
	}
	if !c.w.started() {
		c.w.WriteHeader(http.StatusOK)
	}
	return nil
}

// streamFile sends a file from an offset and follows it as it grows.
func streamFile(c *call) error {
	p := parser{values: c.query}
	follow, plain := p.flagOr("follow", true), p.flag("plain")
	offset := int64(min(p.uint("offset"), 1<<62))
	origin := p.oneOf("origin", api.LogFromStart, api.LogFromEnd)
	if p.err != nil {
		return p.err
	}
	file, path, err := c.openFile()
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // read-only
	size, err := file.Size()
	if err != nil {
		return err
	}
	if origin == api.LogFromEnd {
		offset = max(0, size-offset)
	}
	ctx, cancel := c.untilShutdown()
	defer cancel()
	kind := "application/json"
	if plain {
		kind = "application/octet-stream"
	}
	s := fileStream{frameWriter: frameWriter{w: c.startDownload(kind), plain: plain}, file: file, path: path,
		offset: offset}
	if _, err := s.w.Write(nil); err != nil {
		return err
	}
	return s.run(ctx, follow)
}

// fileStream sends a file to a client.
type fileStream struct {
	frameWriter
	file   File
	path   string
	offset int64
}

func (s *fileStream) run(ctx context.Context, follow bool) error {
	buf := make([]byte, maxFileChunk)
	lastSent := time.Now()
	for ctx.Err() == nil {
		n, err := s.file.ReadAt(buf, s.offset)
		if n > 0 {
			s.offset += int64(n)
			lastSent = time.Now()
			if err := s.emit(api.StreamFrame{Offset: s.offset, Data: buf[:n], File: s.path}); err != nil {
				return err
			}
			continue
		}
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if !follow {
			return nil
		}
		if size, err := s.file.Size(); err == nil && size < s.offset {
			s.offset = 0
			if err := s.emit(api.StreamFrame{File: s.path, FileEvent: "file truncated"}); err != nil {
				return err
			}
			continue
		}
		if time.Since(lastSent) > heartbeatInterval {
			lastSent = time.Now()
			if err := s.emit(api.StreamFrame{}); err != nil {
				return err
			}
		}
		if pause.For(ctx, followInterval) != nil {
			return nil
		}
	}
	return nil
}

// packFiles sends a file or directory as a tar archive.
func packFiles(c *call) error {
	f, path, err := c.files()
	if err != nil {
		return err
	}
	if _, err := f.Stat(path); err != nil {
		return err
	}
	ctx, cancel := c.untilShutdown()
	defer cancel()
	return f.Pack(ctx, path, c.startDownload("application/x-tar"))
}

// unpackFiles extracts a tar archive.
func unpackFiles(c *call) error {
	f, path, err := c.files()
	if err != nil {
		return err
	}
	ctx, cancel := c.untilShutdown()
	defer cancel()
	if err := f.Unpack(ctx, path, c.in); err != nil {
		return err
	}
	return c.reply(api.WriteResponse{})
}

// frameWriter writes the chunks of a stream, either raw or as the JSON frames that Nomad clients expect.
type frameWriter struct {
	w     io.Writer
	plain bool
}

func (s frameWriter) emit(f api.StreamFrame) error {
	data := f.Data
	if !s.plain {
		var err error
		if data, err = json.Marshal(f); err != nil {
			return err
		}
	}
	if len(data) == 0 {
		return nil
	}
	_, err := s.w.Write(data)
	return err
}

// contentType returns the content type for a text stream.
func (s frameWriter) contentType() string {
	if s.plain {
		return "text/plain; charset=utf-8"
	}
	return "application/json"
}

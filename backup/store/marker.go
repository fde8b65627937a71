package store

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"github.com/drover-io/drover/internal/errs"
)

const (
	markerName   = "drover.json"
	markerFormat = 1
	probePrefix  = "drover-test-"

	maxSmallObject = 64 << 10
	// smallTimeout limits an operation that transfers next to nothing, with its retries.
	smallTimeout = 20 * time.Second
)

// ErrMarker means that the marker of a location cannot be parsed.
var ErrMarker = errors.New(markerName + " is damaged, or was not written by Drover")

// Marker says which cluster owns a location. It is stored in plaintext.
type Marker struct {
	Format    int // set by WriteMarker
	ClusterID string
	Writer    string
	Fenced    bool `json:",omitempty"` // the writer is at feature level 6, so it reads the marker before each deletion
}

// ReadMarker returns the marker of a location. The error matches fs.ErrNotExist if no cluster has used the location.
func ReadMarker(ctx context.Context, s Store) (Marker, error) {
	var data []byte
	err := promptly(ctx, s, func(ctx context.Context) (err error) {
		data, err = readSmall(ctx, s, markerName)
		return err
	})
	if err != nil {
		return Marker{}, err
	}

	var m Marker
	if json.Unmarshal(data, &m) != nil || m.Format < 1 {
		return Marker{}, fmt.Errorf("%w: %s/%w", ErrLocation, s, ErrMarker)
	}
	if m.Format > markerFormat {
		return Marker{}, fmt.Errorf("%w: a newer version has written to %s; upgrade Drover", ErrLocation, s)
	}
	return m, nil
}

// WriteMarker replaces the marker of a location. A directory accepts repositories only while it has one.
func WriteMarker(ctx context.Context, s Store, m Marker) error {
	m.Format = markerFormat
	data, err := json.Marshal(m)
	if err != nil {
		return err
	}
	return promptly(ctx, s, func(ctx context.Context) error { return Write(ctx, s, markerName, data) })
}

// RevokeMarker leaves a location without a writer, which needs no free space. A directory keeps an empty file, which
// shows that it is mounted.
func RevokeMarker(ctx context.Context, s Store) error {
	return promptly(ctx, s, func(ctx context.Context) error {
		if d, isDirectory := s.(directory); isDirectory {
			return d.explainWrite(markerName, os.WriteFile(d.path(markerName), nil, 0o600))
		}
		return s.Remove(ctx, markerName)
	})
}

// Probe writes, reads and deletes a test object.
func Probe(ctx context.Context, s Store) error {
	return promptly(ctx, s, func(ctx context.Context) error {
		// A denied write means that the location is read-only only if the credentials are good for reading.
		name := probePrefix + rand.Text()
		if _, err := s.List(ctx, name); err != nil {
			return err
		}
		if err := Write(ctx, s, name, []byte(name)); err != nil {
			return err
		}

		data, err := readSmall(ctx, s, name)
		changed := err == nil && string(data) != name
		if changed || errors.Is(err, fs.ErrNotExist) {
			err = fmt.Errorf("%w: %s does not return what was written to it", ErrLocation, s)
		}
		return errs.First(err, s.Remove(ctx, name))
	})
}

// Write creates or replaces an object.
func Write(ctx context.Context, s Store, name string, data []byte) error {
	return s.Put(ctx, name, bytes.NewReader(data), int64(len(data)), fmt.Sprintf("%x", sha256.Sum256(data)))
}

func readSmall(ctx context.Context, s Store, name string) ([]byte, error) {
	body, _, err := s.Get(ctx, name, 0, 0)
	if err != nil {
		return nil, err
	}
	defer body.Close() // only read
	return io.ReadAll(io.LimitReader(body, maxSmallObject))
}

// promptly waits for do for a limited time, because a call into a network file system cannot be canceled.
func promptly(ctx context.Context, s Store, do func(context.Context) error) error {
	ctx, cancel := withSmallTimeout(ctx, s)
	defer cancel()

	done := make(chan error, 1)
	go func() { done <- do(ctx) }() // ends with ctx, or when the file system responds
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func withSmallTimeout(ctx context.Context, s Store) (context.Context, context.CancelFunc) {
	return context.WithTimeoutCause(ctx, smallTimeout,
		fmt.Errorf("%w: no response from %s for %s", ErrUnreachable, s, smallTimeout))
}

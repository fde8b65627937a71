package restic

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"slices"
	"strings"
	"time"
)

// Repository is the access to a repository.
type Repository struct {
	URL      string // of a rest.Listener
	Password string
	TempDir  string // for a few packs and the cache of a run; "" for the system's. Its owner empties it after a crash.
}

// Snapshot describes a snapshot.
type Snapshot struct {
	ID   string
	Time time.Time
	Tags []string
}

// loopback sends the requests that need no decryption, which saves half a second for a start of restic.
var loopback = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

func (r *Repository) request(ctx context.Context, method, path string, result any) error {
	req, err := http.NewRequestWithContext(ctx, method, r.URL+path, nil)
	if err != nil {
		return err
	}
	res, err := loopback.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close() // only read

	switch {
	case res.StatusCode == http.StatusNotFound:
		return fmt.Errorf("%s of the repository: %w", path, fs.ErrNotExist)
	case res.StatusCode != http.StatusOK:
		return fmt.Errorf("%s %s of the repository: %s", method, path, res.Status)
	case result == nil:
		return nil
	}
	if w, ok := result.(io.Writer); ok {
		_, err := io.Copy(w, res.Body)
		return err
	}
	return json.NewDecoder(res.Body).Decode(result)
}

func (r *Repository) list(ctx context.Context, kind string) (ids []string, err error) {
	err = r.request(ctx, http.MethodGet, kind+"/", &ids)
	return ids, err
}

func (r *Repository) remove(ctx context.Context, kind string, ids []string) error {
	for _, id := range ids {
		if err := r.request(ctx, http.MethodDelete, kind+"/"+id, nil); err != nil {
			return err
		}
	}
	return nil
}

func (r *Repository) query(ctx context.Context, result any, args ...string) error {
	var out bytes.Buffer
	if err := r.run(ctx, command{args: append(args, "--json", "--no-lock"), stdout: &out}); err != nil {
		return err
	}
	if err := json.Unmarshal(out.Bytes(), result); err != nil {
		return fmt.Errorf("read the output of restic %s: %w", args[0], err)
	}
	return nil
}

// minConfig is the length of the nonce and the authentication tag of the config file.
const minConfig = 32

// explain returns ErrDamaged in place of err if a file that opens the repository is damaged. restic has no code for
// that, and may even panic.
func (r *Repository) explain(ctx context.Context, err error) error {
	var config bytes.Buffer
	if r.request(ctx, http.MethodGet, "config", &config) == nil && config.Len() <= minConfig {
		return fmt.Errorf("%w: its config file is truncated", ErrDamaged)
	}

	keys, _ := r.list(ctx, "keys") // err is the better description of a failing location
	for _, id := range keys {
		sum := sha256.New()
		if r.request(ctx, http.MethodGet, "keys/"+id, sum) == nil && fmt.Sprintf("%x", sum.Sum(nil)) != id {
			return fmt.Errorf("%w: the file keys/%s has changed", ErrDamaged, id)
		}
	}
	return err
}

// Init creates the repository. If it exists, Init costs one request and does not check the password. Calls for the same
// repository must not overlap.
func (r *Repository) Init(ctx context.Context) error {
	if err := r.request(ctx, http.MethodHead, "config", nil); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	packs, err := r.list(ctx, "data")
	if err != nil {
		return err
	}
	if len(packs) > 0 {
		return fmt.Errorf("%w: it has data, but its config file is missing", ErrDamaged)
	}

	// An interrupted attempt leaves a key that accepts the password, but would decrypt nothing.
	keys, err := r.list(ctx, "keys")
	if err != nil {
		return err
	}
	if err := r.remove(ctx, "keys", keys); err != nil {
		return err
	}
	return r.run(ctx, command{args: []string{"init", "--repository-version=2"}})
}

// SnapshotIDs returns the IDs of all snapshots, without starting restic. A missing repository has none.
func (r *Repository) SnapshotIDs(ctx context.Context) ([]string, error) {
	return r.list(ctx, "snapshots")
}

// Snapshots returns the readable snapshots that have a tag, or all for "".
func (r *Repository) Snapshots(ctx context.Context, tag string) ([]Snapshot, error) {
	var all []Snapshot
	err := r.query(ctx, &all, "snapshots")
	return slices.DeleteFunc(all, func(s Snapshot) bool { return tag != "" && !slices.Contains(s.Tags, tag) }), err
}

// Forget deletes snapshots, even unreadable ones, without starting restic. Their data stays until Prune.
func (r *Repository) Forget(ctx context.Context, ids ...string) error {
	return r.remove(ctx, "snapshots", ids)
}

// Prune deletes the data that no snapshot needs. Nothing else may use the repository meanwhile.
func (r *Repository) Prune(ctx context.Context) error {
	return r.run(ctx, command{args: []string{"prune", "--quiet"}})
}

// PruneWholePacks is like Prune for a full location: it keeps the packs that it would have to rewrite.
func (r *Repository) PruneWholePacks(ctx context.Context) error {
	return r.run(ctx, command{args: []string{"prune", "--quiet", "--max-repack-size=0"}, failed: ErrDamaged})
}

// Check verifies the structure of the repository, and reads one part of its data: 1 <= part <= parts <= 256. It returns
// ErrDamaged for a fault. Nothing may write to the repository meanwhile.
func (r *Repository) Check(ctx context.Context, part, parts int) error {
	subset := fmt.Sprintf("--read-data-subset=%d/%d", part, parts)
	return r.run(ctx, command{args: []string{"check", "--no-lock", "--quiet", subset}, failed: ErrDamaged})
}

// MasterKey encrypts and authenticates the files of a repository.
type MasterKey struct {
	Encrypt []byte
	MAC     struct{ K, R []byte }
}

// MasterKey returns the key that the password unlocks.
func (r *Repository) MasterKey(ctx context.Context) (key MasterKey, err error) {
	err = r.query(ctx, &key, "cat", "masterkey")
	return key, err
}

// AddKey lets another password open the repository, unless it does already.
func (r *Repository) AddKey(ctx context.Context, password string) error {
	other := *r
	other.Password = password
	if _, err := other.currentKey(ctx); !errors.Is(err, ErrPassword) {
		return err
	}
	return r.run(ctx, command{
		args:  []string{"key", "add", "--host=drover", "--user=drover", "--new-password-file=/dev/stdin"},
		stdin: strings.NewReader(password),
	})
}

// RemoveOtherKeys leaves only the key of r.Password. It does not start restic if the repository has a single key.
func (r *Repository) RemoveOtherKeys(ctx context.Context) error {
	keys, err := r.list(ctx, "keys")
	if err != nil || len(keys) < 2 {
		return err
	}
	current, err := r.currentKey(ctx)
	if err != nil {
		return err
	}
	return r.remove(ctx, "keys", slices.DeleteFunc(keys, func(id string) bool {
		return strings.HasPrefix(id, current)
	}))
}

// currentKey returns a prefix of the ID of the key that r.Password opens.
func (r *Repository) currentKey(ctx context.Context) (string, error) {
	var keys []struct {
		ID      string
		Current bool
	}
	if err := r.query(ctx, &keys, "key", "list"); err != nil {
		return "", err
	}
	for _, key := range keys {
		if key.Current {
			return key.ID, nil
		}
	}
	return "", errors.New("restic key list: no key is in use")
}

// Tags returns the tags of a snapshot, in the order of Source.Tags.
func (r *Repository) Tags(ctx context.Context, snapshot string) ([]string, error) {
	var s Snapshot
	err := r.query(ctx, &s, "cat", "snapshot", snapshot)
	return s.Tags, err
}

// Diff counts the files whose presence, type or contents differ between two snapshots, and returns the first path.
func (r *Repository) Diff(ctx context.Context, a, b string) (count int, first string, err error) {
	finished := false
	out := &lineWriter{line: func(line []byte) {
		var m struct {
			Type string `json:"message_type"`
			Path string
		}
		_ = json.Unmarshal(line, &m) // other lines have no type

		switch m.Type {
		case "change":
			count, first = count+1, cmp.Or(first, m.Path)
		case "statistics":
			finished = true
		}
	}}

	err = r.run(ctx, command{args: []string{"diff", "--no-lock", "--json", a, b}, stdout: out})
	if err == nil && !finished {
		err = errors.New("restic diff: its output has no result")
	}
	return count, first, err
}

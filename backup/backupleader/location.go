package backupleader

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/auth/trust"
	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/backup/rest"
	"github.com/drover-io/drover/backup/restic"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/internal/errs"
	"github.com/drover-io/drover/state"
)

const (
	clusterRepository = backup.ClusterRepository
	volumesDir        = "volumes"
	nameLength        = 32 // hexadecimal digits in the name of a volume's repository
)

// location is the opened backup location. It needs no closing.
type location struct {
	settings  state.BackupSettings
	store     store.Store
	clusterID string
	seed      []byte
	code      string // opens the cluster's repository
	limit     *rest.Limit
	fence     *fence
	keys      *sync.Map // a restic.MasterKey by repository
	indexes   *sync.Map // by repository, see noteIndex
	tempDir   string

	newAccessKey bool // it replaces the one in the settings
}

// open returns the configured location. It sends no request.
func (s *Service) open(snap *state.Snapshot) (*location, error) {
	if snap.BackupSettings().Location == "" {
		return nil, errNotConfigured()
	}
	return s.openWith(snap, snap.BackupSettings(), nil)
}

// openWith is like open for any settings. If credentials is nil, it uses those in the settings.
func (s *Service) openWith(snap *state.Snapshot, settings state.BackupSettings,
	credentials *api.BackupCredentials) (*location, error) {
	seed, seedErr := unseal(snap, state.SealedBackupSeed, settings.Seed)
	code, codeErr := unseal(snap, state.SealedBackupPassword, settings.Password)
	stored, err := unseal(snap, state.SealedBackupCredentials, settings.Credentials)

	cfg := store.Config{Location: settings.Location, Region: settings.Region, CACert: settings.CACert,
		TempDir: s.cfg.Dir}
	if len(stored) > 0 {
		err = json.Unmarshal(stored, &cfg.Credentials)
	}
	newAccessKey := credentials != nil && len(stored) > 0 && credentials.AccessKeyID != cfg.Credentials.AccessKeyID
	if credentials != nil {
		cfg.Credentials, err = store.Credentials(*credentials), nil
	}
	if err := errs.First(seedErr, codeErr, err); err != nil {
		return nil, fmt.Errorf("decrypt the backup settings: %w", err)
	}

	l := &location{settings: settings, clusterID: snap.ClusterID(), seed: seed, code: string(code), fence: &s.fence,
		limit: &s.limit, keys: new(sync.Map), indexes: new(sync.Map), tempDir: s.cfg.Dir, newAccessKey: newAccessKey}
	l.store, err = store.Open(cfg)
	return l, err
}

// unseal decrypts a secret, if it is set. Data keys are never deleted, so their rotation does not affect it.
func unseal(snap *state.Snapshot, name string, secret state.SealedKey) ([]byte, error) {
	if secret.DataKey == "" {
		return nil, nil
	}
	key := snap.DataKey(secret.DataKey)
	if key == nil {
		return nil, fmt.Errorf("the cluster lacks the data key %s", secret.DataKey)
	}
	return trust.Open(key.Key, name, secret.Sealed)
}

// derive returns a secret for a purpose. Stored backups depend on the words.
func (l *location) derive(words ...string) string {
	mac := hmac.New(sha256.New, l.seed)
	mac.Write([]byte(strings.Join(words, "\x00")))
	return hex.EncodeToString(mac.Sum(nil))
}

// repositoryOf returns the first repository of a volume, which stays the same when the volume moves.
func (l *location) repositoryOf(v state.BackupVolume) string {
	words := []string{"repository", v.Namespace, fmt.Sprint(v.Incarnation), v.Key}
	if v.Type == api.VolumeTypeNamed {
		words = append(words, v.NodeID)
	}
	return path.Join(volumesDir, l.derive(words...)[:nameLength])
}

func (l *location) password(repository string) string {
	if ofCluster(repository) {
		return l.code
	}
	return l.derive("password", repository)
}

// with calls work with a runner for a repository. If the location makes it fail, the error is that of the location.
func (l *location) with(ctx context.Context, repository string, mode rest.Mode,
	work func(context.Context, *restic.Repository) error) error {
	cfg := rest.Config{Store: strictPacks{l.store}, Repository: repository, Mode: mode, Limit: l.limit}
	return rest.Serve(ctx, cfg, func(ctx context.Context, url string) error {
		return work(ctx, &restic.Repository{URL: url, Password: l.password(repository), TempDir: l.tempDir})
	})
}

// exclusively is like with, for the only writer of a repository.
func (l *location) exclusively(ctx context.Context, repository string,
	work func(*restic.Repository, context.Context) error) error {
	return l.with(ctx, repository, rest.Full, func(ctx context.Context, r *restic.Repository) error {
		return work(r, ctx)
	})
}

// ofLocation reports whether an error concerns the whole location, and not one volume or repository.
func ofLocation(err error) bool {
	causes := []error{
		store.ErrLocation, store.ErrCredentials, store.ErrUnreachable, store.ErrFull, store.ErrThrottled,
		store.ErrReadOnly,
	}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// writer returns the ID of the location's writer, or "" if it has none. It fails for another cluster's location.
func (l *location) writer(ctx context.Context) (string, error) {
	m, err := l.marker(ctx)
	return m.Writer, err
}

// marker is like writer, but returns the whole marker.
func (l *location) marker(ctx context.Context) (none store.Marker, _ error) {
	m, err := store.ReadMarker(ctx, l.store)
	unmarked := errors.Is(err, fs.ErrNotExist) || errors.Is(err, store.ErrMarker)
	switch {
	case unmarked && l.settings.MarkerPending && l.hasClusterRepository(ctx):
		return store.Marker{Writer: l.settings.Writer, Fenced: true}, nil
	case errors.Is(err, fs.ErrNotExist):
		return none, nil
	case errors.Is(err, store.ErrMarker) && l.hasClusterRepository(ctx): // findPassword shows whose it is
		return none, nil
	case err == nil && m.ClusterID != l.clusterID:
		return none, fmt.Errorf("%w: %s belongs to another cluster, with the ID %.64q; choose another prefix or "+
			"directory, or rebuild that cluster with `drover up --restore`", store.ErrLocation, l.store, m.ClusterID)
	}
	return m, err
}

// checkMarker fails unless the location is this cluster's and, unless backups are paused, this cluster is its writer.
func (l *location) checkMarker(ctx context.Context) error {
	switch writer, err := l.writer(ctx); {
	case err != nil:
		return err
	case writer == "":
		return l.errEmptied()
	case writer != l.settings.Writer && !l.settings.Paused:
		return fmt.Errorf("another copy of this cluster has taken over %s; configure another location, or take it "+
			"back with `drover backup resume`", l.store)
	}
	return nil
}

func (l *location) errEmptied() error {
	return fmt.Errorf("%w: %s has no drover.json that is readable, so it is not mounted or has been emptied, "+
		"unless another copy of this cluster has taken it over while it was full; "+
		"if only that file is lost, run `drover backup resume`; to start again there, "+
		"run `drover backup disable` and configure it again", store.ErrLocation, l.store)
}

func (l *location) writeMarker(ctx context.Context, writer string) error {
	return store.WriteMarker(ctx, l.store, store.Marker{ClusterID: l.clusterID, Writer: writer, Fenced: true})
}

func isHex(s string, length int) bool {
	return len(s) == length && strings.Trim(s, "0123456789abcdef") == ""
}

// snapshots returns the IDs of a repository's snapshots.
func (l *location) snapshots(ctx context.Context, repository string) (ids []string, _ error) {
	objects, err := l.store.List(ctx, path.Join(repository, "snapshots"))
	for _, o := range objects {
		if id := path.Base(o.Name); isHex(id, 2*sha256.Size) {
			ids = append(ids, id)
		}
	}
	return ids, err
}

// lastUsed returns the newest of the cluster's repositories that has snapshots, or else the first one.
func (l *location) lastUsed(ctx context.Context) (repository string, snapshots []string, _ error) {
	all, err := backup.Repositories(ctx, l.store)
	if err != nil {
		return clusterRepository, nil, err
	}
	for _, repository := range slices.Backward(all) {
		if stored, err := l.snapshots(ctx, repository); err != nil || len(stored) > 0 {
			return repository, stored, err
		}
	}
	return clusterRepository, nil, nil
}

func (l *location) hasClusterRepository(ctx context.Context) bool {
	repository, stored, _ := l.lastUsed(ctx) // fails for an unused directory
	_, err := l.store.Size(ctx, path.Join(repository, "config"))
	return err == nil || len(stored) > 0
}

// repositories returns all repositories at the location.
func (l *location) repositories(ctx context.Context) ([]string, error) {
	all, err := backup.Repositories(ctx, l.store)
	if err != nil {
		return nil, err
	}

	names, err := l.store.Dirs(ctx, volumesDir)
	for _, name := range names {
		if isHex(backup.OriginalRepository(name), nameLength) {
			all = append(all, path.Join(volumesDir, name))
		}
	}
	return all, err
}

// empty deletes the files in directories of a repository.
func (l *location) empty(ctx context.Context, repository string, dirs ...string) error {
	for _, dir := range dirs {
		objects, err := l.store.List(ctx, path.Join(repository, dir))
		if err != nil {
			return err
		}
		for _, o := range objects {
			if err := l.store.Remove(ctx, o.Name); err != nil {
				return err
			}
		}
	}
	return nil
}

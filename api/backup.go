package api

import (
	"context"
	"encoding/json"
	"reflect"
	"time"

	"github.com/drover-io/drover/state"
)

// MinBackupInterval is the shortest time between scheduled backups.
const MinBackupInterval = time.Minute

// BackupSettings determine where and when the cluster is backed up. They never include the credentials.
type BackupSettings struct {
	Location    string        // "s3:URL" or an absolute path
	Region      string        `json:",omitempty"`
	CACert      string        `json:",omitempty"` // PEM certificates that replace the system's roots
	Every       time.Duration // 0 takes backups only on request
	Retention   state.BackupRetention
	UploadLimit int64 `json:",omitempty"` // bytes per second for the whole cluster; 0 for none
}

// BackupCredentials are the static credentials of a bucket.
type BackupCredentials struct {
	AccessKeyID     string
	SecretAccessKey string
}

// BackupSettingsRequest changes the backup settings. An omitted field keeps its value, except that a new Location
// starts without a Region, a CACert and Credentials.
type BackupSettingsRequest struct {
	Location    string             `json:",omitempty"`
	Region      *string            `json:",omitempty"`
	CACert      *string            `json:",omitempty"`
	Credentials *BackupCredentials `json:",omitempty"` // required for a bucket if Location or CACert changes
	Every       *time.Duration     `json:",omitempty"`
	KeepHourly  *int               `json:",omitempty"`
	KeepDaily   *int               `json:",omitempty"`
	KeepMonthly *int               `json:",omitempty"`
	UploadLimit *int64             `json:",omitempty"`
}

// Backup is an off-site backup, with the volumes and images that the caller can read. All times of backups are
// wall-clock Unix nanoseconds.
type Backup struct {
	ID       string
	Time     int64
	Finished int64
	Manual   bool // a user requested it
	Partial  bool // it is not complete: a volume or image was not saved, a volume is inconsistent, or it is Damaged
	Bytes    int64
	Uploaded int64 // bytes that its volumes added to the location
	Volumes  []state.BackupVolume
	Images   []state.BackupImage

	Writer  string `json:",omitempty"` // identifies the copy of the cluster that wrote it
	Foreign bool   `json:",omitempty"` // that was another copy, so it is never restored by default

	// Damaged lists its repositories with known damage.
	Damaged []string `json:",omitempty"`
	// Unverified means that its data has not been read since a restore of the cluster, a takeover or a failure.
	Unverified bool `json:",omitempty"`
}

// BackupStatus describes the backups of the cluster and of each volume.
type BackupStatus struct {
	Configured bool
	Disabled   bool  `json:",omitempty"` // it is no longer configured, so a former location may have backups
	Declined   bool  `json:",omitempty"` // a user has accepted that the volumes have no backup
	Paused     bool  // the cluster was restored, and does not write to the location
	Last       int64 `json:",omitempty"` // time of the newest backup
	Complete   int64 `json:",omitempty"` // time of the newest complete backup
	Next       int64 `json:",omitempty"` // time of the next scheduled backup
	Damaged    bool  `json:",omitempty"` // the newest backup has data in a damaged repository
	Volumes    []BackupVolumeStatus

	// The remaining fields require operator:read.
	Settings     *BackupSettings     `json:",omitempty"`
	Progress     *BackupProgress     `json:",omitempty"`
	Verification *BackupVerification `json:",omitempty"`
	Error        string              `json:",omitempty"` // why the last backup or maintenance failed
}

// Values of BackupVolumeStatus.Coverage.
const (
	BackupFromSnapshot = "snapshot"    // the volume is read from a snapshot
	BackupLive         = "live"        // it is a directory, whose writers are paused if it changes while it is read
	BackupExcluded     = "excluded"    // it has backup = false
	BackupNotCovered   = "not-covered" // volumes of its type are not backed up
	BackupDeleted      = "deleted"     // it exists only in backups
)

// BackupVolumeStatus describes the newest backup of a volume. A named volume has one for each of its nodes.
type BackupVolumeStatus struct {
	Key         string // as in state.BackupVolume
	Namespace   string
	Name        string
	Type        string
	Node        string `json:",omitempty"` // name of its node
	Coverage    string
	Time        int64  `json:",omitempty"` // 0 if it has never been saved
	Bytes       int64  `json:",omitempty"`
	Error       string `json:",omitempty"` // why the newest backup could not save it
	VerifiedAt  int64  `json:",omitempty"`
	VerifyError string `json:",omitempty"`

	// Inconsistent is why the files in its newest backup may be from different moments.
	Inconsistent string `json:",omitempty"`
}

// BackupProgress describes what the leader is doing at the location.
type BackupProgress struct {
	Operation  string // "backup", "prune" or "verify"
	Started    int64
	Done       int   // volumes and images of a backup, otherwise repositories
	Total      int   // 0 if unknown
	Bytes      int64 // read so far
	TotalBytes int64 // found so far
}

// BackupVerification is the result of reading stored data.
type BackupVerification struct {
	Time   int64
	Errors []BackupVerifyError `json:",omitempty"`

	Comparison *BackupComparison `json:",omitempty"` // only in the result of CompareBackup
}

// BackupVerifyError describes a repository that could not be verified.
type BackupVerifyError struct {
	Repository string // a path below the location
	Namespace  string `json:",omitempty"`
	Volume     string `json:",omitempty"` // "" for the repository of the state and the images
	Error      string
}

// backupTimeout limits the requests that test the location.
const backupTimeout = 2 * time.Minute

// BackupUpdate is a line of the response to a backup or a verification. The last line has the result or an Error.
type BackupUpdate struct {
	Progress     *BackupProgress     `json:",omitempty"`
	Backup       *Backup             `json:",omitempty"`
	Verification *BackupVerification `json:",omitempty"`
	Error        *Error              `json:",omitempty"`
}

// The settings require acl:write, like the recovery code: they determine where all data goes, where servers write as
// root, and which backups are deleted.
func backupRoutes() []Route {
	return []Route{
		{
			Name: "backup.list", Method: get, Path: "/v1/backups",
			Capability: CapVolumeRead, Scope: ScopeFilter, Where: AtLeader, Stale: true, AnyNamespace: true,
			Response: reflect.TypeFor[[]Backup](), Doc: "list off-site backups, oldest first",
		},
		{
			Name: "backup.status", Method: get, Path: "/v1/backups/status",
			Capability: CapVolumeRead, Scope: ScopeFilter, Where: AtLeader, AnyNamespace: true,
			Response: reflect.TypeFor[BackupStatus](), Doc: "read the backup settings and each volume's newest backup",
		},
		{
			Name: "backup.configure", Method: put, Path: "/v1/backups/settings",
			Capability: CapACLWrite, Where: AtLeader, Concurrency: 4, Timeout: backupTimeout,
			Request: reflect.TypeFor[BackupSettingsRequest](), Response: reflect.TypeFor[BackupStatus](),
			Doc: "test a backup location and store the settings",
		},
		{
			Name: "backup.disable", Method: del, Path: "/v1/backups/settings",
			Capability: CapACLWrite, Where: AtLeader, Concurrency: 4, Timeout: backupTimeout,
			Response: reflect.TypeFor[BackupStatus](), Doc: "stop taking backups; those at the location remain",
		},
		{
			Name: "backup.resume", Method: put, Path: "/v1/backups/resume",
			Capability: CapACLWrite, Where: AtLeader, Concurrency: 4, Timeout: backupTimeout,
			Response: reflect.TypeFor[BackupStatus](), Doc: "make this cluster the one that writes to the location",
		},
		{
			Name: "backup.create", Method: put, Path: "/v1/backups",
			Capability: CapOperatorBackup, Where: AtLeader, Stream: true, Concurrency: 4,
			Media: []string{MediaLines}, Doc: "take a backup and stream its progress; the last line is the result",
		},
		{
			Name: "backup.compare", Method: put, Path: "/v1/backups/compare",
			Capability: CapOperatorBackup, Where: AtLeader, Stream: true, Concurrency: 4,
			Media: []string{MediaLines}, Doc: "take a backup, compare it with its snapshots, and verify all backups",
		},
		{
			Name: "backup.cancel", Method: put, Path: "/v1/backups/cancel",
			Capability: CapOperatorBackup, Where: AtLeader, Concurrency: 4, Timeout: backupTimeout,
			Response: reflect.TypeFor[BackupStatus](), Doc: "cancel the running backup, verification or pruning",
		},
		{
			Name: "backup.verify", Method: put, Path: "/v1/backups/verify",
			Capability: CapOperatorBackup, Where: AtLeader, Stream: true, Concurrency: 4,
			Media: []string{MediaLines}, Doc: "verify all backups and stream the progress; the last line is the result",
		},
	}
}

// Backups lists the off-site backups, oldest first.
func (c *Client) Backups(ctx context.Context, q QueryOptions) ([]Backup, QueryMeta, error) {
	return readInto[[]Backup](ctx, c, "backup.list", "", q, nil)
}

// BackupStatus reads the backup settings and the newest backup of each volume.
func (c *Client) BackupStatus(ctx context.Context, q QueryOptions) (*BackupStatus, QueryMeta, error) {
	return readInto[*BackupStatus](ctx, c, "backup.status", "", q, nil)
}

// ConfigureBackups tests the location and stores the settings.
func (c *Client) ConfigureBackups(ctx context.Context, req *BackupSettingsRequest) (*BackupStatus, error) {
	return callInto[BackupStatus](ctx, c, apiCall{route: "backup.configure", body: req})
}

// DisableBackups removes the location and its credentials from the settings. It deletes no backup. Volumes
// without a backup are then no problem of the cluster's health.
func (c *Client) DisableBackups(ctx context.Context) (*BackupStatus, error) {
	return callInto[BackupStatus](ctx, c, apiCall{route: "backup.disable"})
}

// ResumeBackups makes this cluster the only one that writes to the location.
func (c *Client) ResumeBackups(ctx context.Context) (*BackupStatus, error) {
	return callInto[BackupStatus](ctx, c, apiCall{route: "backup.resume"})
}

// CreateBackup takes a backup, which continues if ctx ends. A partial backup is a result, not an error. progress may be
// nil.
func (c *Client) CreateBackup(ctx context.Context, progress func(BackupProgress)) (*Backup, error) {
	last, err := c.followBackup(ctx, "backup.create", progress)
	return last.Backup, err
}

// CancelBackup ends the running backup, verification or pruning. It fails with CodeConflict if there is none.
func (c *Client) CancelBackup(ctx context.Context) (*BackupStatus, error) {
	return callInto[BackupStatus](ctx, c, apiCall{route: "backup.cancel"})
}

// VerifyBackups reads all stored data. Damage is a result, not an error. progress may be nil.
func (c *Client) VerifyBackups(ctx context.Context, progress func(BackupProgress)) (*BackupVerification, error) {
	last, err := c.followBackup(ctx, "backup.verify", progress)
	return last.Verification, err
}

// followBackup returns the last line of a route's response.
func (c *Client) followBackup(ctx context.Context, route string, progress func(BackupProgress)) (BackupUpdate, error) {
	// The leader sends a line every second, and one that loses power does not close the connection.
	const maxSilence = time.Minute
	live, cancel := context.WithCancel(ctx)
	defer cancel()
	silence := time.AfterFunc(maxSilence, cancel)
	defer silence.Stop()

	body, err := c.open(live, apiCall{route: route})
	if err != nil {
		return BackupUpdate{}, err
	}
	defer func() { _ = body.Close() }() // read-only

	for lines := json.NewDecoder(body); ; silence.Reset(maxSilence) {
		var u BackupUpdate
		switch err := lines.Decode(&u); {
		case err != nil && ctx.Err() != nil:
			return BackupUpdate{}, ctx.Err()
		case err != nil:
			return BackupUpdate{}, NewError(CodeUnknownOutcome, "see `drover backup status`, and try again",
				"the connection to the leader was lost before it reported a result")
		case u.Error != nil:
			return BackupUpdate{}, u.Error
		case u.Backup != nil || u.Verification != nil:
			return u, nil
		case u.Progress != nil && progress != nil:
			progress(*u.Progress)
		}
	}
}

// BackupComparison is the result of comparing a new backup with the snapshots that it was taken from.
type BackupComparison struct {
	Backup string // its ID
	Equal  int    // pool volumes that equal their snapshots; BackupVerification.Errors has all others
	Live   int    // volumes that have no snapshot to compare with
}

// CompareBackup takes a backup, compares its pool volumes with the snapshots that it was taken from, and then does what
// VerifyBackups does. It fails if there is no pool volume. progress may be nil.
func (c *Client) CompareBackup(ctx context.Context, progress func(BackupProgress)) (*BackupVerification, error) {
	last, err := c.followBackup(ctx, "backup.compare", progress)
	return last.Verification, err
}

package backupapi

import (
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

type request = api.BackupSettingsRequest

func stored() state.BackupSettings {
	return state.BackupSettings{Location: "s3:https://s3.test/bucket", Region: "eu", Every: 2 * time.Hour,
		Retention: state.BackupRetention{Daily: 7}}
}

func TestMerge(t *testing.T) {
	for name, c := range map[string]struct {
		old  state.BackupSettings
		req  request
		want api.BackupSettings
	}{
		"defaults": {req: request{Location: "/mnt"}, want: api.BackupSettings{Location: "/mnt", Every: time.Hour,
			Retention: state.BackupRetention{Hourly: 24, Daily: 14, Monthly: 6}}},
		"one field": {stored(), request{Location: "s3:S3.test/bucket/", Every: new(time.Duration(0))},
			api.BackupSettings{Location: stored().Location, Region: "eu", Retention: stored().Retention}},
		"new location": {stored(), request{Location: "/mnt"},
			api.BackupSettings{Location: "/mnt", Every: 2 * time.Hour, Retention: stored().Retention}},
	} {
		if got, err := Merge(c.old, &c.req); err != nil || got != c.want {
			t.Errorf("%s: got %+v, %v, want %+v", name, got, err, c.want)
		}
	}
}

func TestMergeRejects(t *testing.T) {
	for want, req := range map[string]request{
		"credentials are required": {Location: "s3:https://other.test/bucket"},
		"need both":                {Credentials: &api.BackupCredentials{AccessKeyID: "a"}},
		"line break":               {Credentials: &api.BackupCredentials{AccessKeyID: "a", SecretAccessKey: "b\r"}},
		"a directory has no":       {Location: "/mnt", Region: new("eu")},
		"no PEM certificate":       {CACert: new("text")},
		"a minute and a year":      {Every: new(-time.Hour)},
		"between 0 and 1000":       {KeepHourly: new(-1)},
		"keeps no backups":         {KeepDaily: new(0)},
		"at least 64 KiB":          {UploadLimit: new(int64(10))},
	} {
		if _, err := Merge(stored(), &req); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

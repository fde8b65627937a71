package backupapi

import (
	"crypto/x509"
	"strings"
	"time"
	"unicode"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/backup/store"
	"github.com/drover-io/drover/state"
)

const (
	maxText        = 1024      // bytes in a location, a region or a key
	maxCACert      = 256 << 10 // bytes
	maxKept        = 1000      // backups of each period
	maxInterval    = 366 * 24 * time.Hour
	minUploadLimit = 64 << 10 // bytes per second
)

func settingsOf(s state.BackupSettings) api.BackupSettings {
	return api.BackupSettings{Location: s.Location, Region: s.Region, CACert: s.CACert, Every: s.Every,
		Retention: s.Retention, UploadLimit: s.UploadLimit}
}

// Merge returns the settings that result from a request.
func Merge(old state.BackupSettings, req *api.BackupSettingsRequest) (api.BackupSettings, error) {
	s := settingsOf(old)
	if old.Retention == (state.BackupRetention{}) {
		s.Every, s.Retention = time.Hour, state.BackupRetention{Hourly: 24, Daily: 14, Monthly: 6}
	}

	if req.Location != "" {
		location, err := store.Parse(req.Location)
		if err != nil {
			return s, invalid("", "%s", err)
		}
		if location.String() != old.Location {
			s.Location, s.Region, s.CACert = location.String(), "", ""
		}
	}

	set(&s.Region, req.Region)
	set(&s.CACert, req.CACert)
	set(&s.Every, req.Every)
	set(&s.Retention.Hourly, req.KeepHourly)
	set(&s.Retention.Daily, req.KeepDaily)
	set(&s.Retention.Monthly, req.KeepMonthly)
	set(&s.UploadLimit, req.UploadLimit)

	if err := checkLocation(s, req.Credentials); err != nil {
		return s, err
	}
	if err := checkSchedule(s); err != nil {
		return s, err
	}

	newEndpoint := s.Location != old.Location || s.CACert != old.CACert
	if strings.HasPrefix(s.Location, "s3:") && (newEndpoint || req.Credentials != nil) {
		return s, checkCredentials(req.Credentials)
	}
	return s, nil
}

func set[T any](field, value *T) {
	if value != nil {
		*field = *value
	}
}

func invalid(next, format string, args ...any) error {
	return api.NewError(api.CodeInvalid, next, format, args...)
}

func isWord(s string) bool {
	return len(s) <= maxText && !strings.ContainsFunc(s, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
}

func checkLocation(s api.BackupSettings, credentials *api.BackupCredentials) error {
	hasBucketSettings := credentials != nil || s.Region != "" || s.CACert != ""

	switch {
	case s.Location == "":
		return invalid("give a bucket such as s3:https://s3.example.com/bucket/prod, or the path of a directory",
			"no backup location is configured")
	case len(s.Location) > maxText:
		return invalid("", "the location has %d bytes, and the maximum is %d", len(s.Location), maxText)
	case strings.HasPrefix(s.Location, "/") && hasBucketSettings:
		return invalid("omit them", "a directory has no credentials, region or CA certificate")
	case !isWord(s.Region):
		return invalid("use a name such as eu-central-1", "invalid region %.100q", s.Region)
	case len(s.CACert) > maxCACert:
		return invalid("give only the CA of the bucket's server",
			"the CA certificates have %d bytes, and the maximum is %d", len(s.CACert), maxCACert)
	case strings.Contains(s.CACert, "PRIVATE KEY-----"):
		return invalid("give only certificates", "the CA file contains a private key")
	case s.CACert != "" && !x509.NewCertPool().AppendCertsFromPEM([]byte(s.CACert)):
		return invalid("it must contain -----BEGIN CERTIFICATE-----", "the CA file has no PEM certificate")
	}
	return nil
}

func checkSchedule(s api.BackupSettings) error {
	keep := s.Retention
	fewest, most := min(keep.Hourly, keep.Daily, keep.Monthly), max(keep.Hourly, keep.Daily, keep.Monthly)
	inRange := s.Every >= api.MinBackupInterval && s.Every <= maxInterval

	switch {
	case s.Every != 0 && !inRange:
		return invalid("0 takes backups only on request",
			"the time between backups must be between a minute and a year, not %s", s.Every)
	case fewest < 0 || most > maxKept:
		return invalid("", "the numbers of hourly, daily and monthly backups must be between 0 and %d", maxKept)
	case most == 0:
		return invalid("keep at least one hourly, daily or monthly backup", "the retention keeps no backups")
	case s.UploadLimit != 0 && s.UploadLimit < minUploadLimit:
		return invalid("0 removes the limit", "the upload limit must be at least %d KiB per second, not %d bytes",
			minUploadLimit>>10, s.UploadLimit)
	}
	return nil
}

func checkCredentials(c *api.BackupCredentials) error {
	const next = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; sudo passes them on only with -E"

	switch {
	case c == nil:
		return invalid(next, "credentials are required for a new location or CA certificate")
	case c.AccessKeyID == "" || c.SecretAccessKey == "":
		return invalid(next, "the credentials need both an access key ID and a secret access key")
	case !isWord(c.AccessKeyID) || !isWord(strings.ReplaceAll(c.SecretAccessKey, " ", "_")):
		return invalid("check how they were copied",
			"the credentials are longer than %d bytes, or contain a line break or another invalid character", maxText)
	}
	return nil
}

package backupleader

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/drover-io/drover/backup"
	"github.com/drover-io/drover/state"
)

func TestOlderBackupHasTheNewestAuditLogsAndRevocations(t *testing.T) {
	c := newBackedUpCluster(t)
	export := func(text string, err error) func(context.Context, io.Writer) error {
		return func(_ context.Context, w io.Writer) error {
			_, writeErr := io.WriteString(w, text)
			return errors.Join(err, writeErr)
		}
	}
	for _, id := range []string{"kept", "revoked"} {
		c.apply(state.PutACLToken{Token: &state.ACLToken{AccessorID: id, SecretHash: id, Type: state.TokenManagement}})
	}
	c.auditLogs = map[string]AuditLog{"s1": {Local: true, Export: export("a", nil)}, "s2": {Export: export("b", nil)}}
	c.ok(c.tryBackup())
	older := c.newest()

	c.elapsed.Add(int64(time.Minute))
	c.apply(state.DeleteACLToken{AccessorID: "revoked"})
	c.auditLogs = map[string]AuditLog{
		"s1": {Local: true, Export: export("a, later", nil)}, "s2": {Export: export("torn", io.ErrUnexpectedEOF)},
	}
	c.ok(c.tryBackup())
	c.wantHealth()

	f, err := backup.Fetch(t.Context(), c.s3.Config, c.snap().RecoveryCode(), time.Unix(0, older.Time))
	c.ok(err)
	if f.Backup.ID != older.ID || f.AccessAsOf != c.newest().Time {
		t.Errorf("fetched backup %s with the access of %d", f.Backup.ID, f.AccessAsOf)
	}
	if f.State.ACLToken("kept") == nil || f.State.ACLToken("revoked") != nil {
		t.Error("the valid token is gone, or the revoked one is back")
	}
	if got, want := fmt.Sprintf("%q", f.AuditLogs), `["a, later" "b"]`; got != want {
		t.Errorf("the audit logs are %s, want %s", got, want)
	}

	c.auditLogs = map[string]AuditLog{"s3": {Local: true, Export: export("", io.ErrClosedPipe)}}
	c.ok(c.tryBackup())
	c.wantHealth("cannot back up the audit log")
}

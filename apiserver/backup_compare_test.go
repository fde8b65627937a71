package apiserver

import (
	"context"
	"testing"

	"github.com/drover-io/drover/api"
	"github.com/drover-io/drover/state"
)

func (backupsFake) Compare(context.Context) (*api.BackupComparison, []api.BackupVerifyError, error) {
	return &api.BackupComparison{Equal: 1}, []api.BackupVerifyError{{Error: "differs"}}, nil
}

type damagedBackups struct{ backupsFake }

func (damagedBackups) Verify(context.Context) (state.BackupVerification, error) {
	return state.BackupVerification{Time: 1, Errors: map[string]string{"cluster": "damaged"}}, nil
}

func TestComparisonReportsDifferencesAndDamage(t *testing.T) {
	got, err := compareBackup(t.Context(), &Backend{Backups: damagedBackups{}, State: state.NewStore()})
	if v := got.Verification; err != nil || len(v.Errors) != 2 || v.Comparison.Equal != 1 {
		t.Errorf("got %+v, %v", v, err)
	}
}

package backupleader

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/drover-io/drover/state"
)

var noon = time.Date(2026, 3, 15, 12, 50, 0, 0, time.UTC)

// aged returns backups with the given ages. The suffix "!" marks a manual one, and "?" a partial one.
func aged(t *testing.T, ages string) (all []*state.Backup) {
	for _, word := range strings.Fields(ages) {
		age, err := time.ParseDuration(strings.TrimRight(word, "!?"))
		if err != nil {
			t.Fatal(err)
		}

		b := &state.Backup{ID: word, Time: noon.Add(-age).UnixNano(), Manual: strings.Contains(word, "!")}
		if strings.Contains(word, "?") {
			b.Volumes = []state.BackupVolume{{Error: "down"}}
		}
		all = append(all, b)
	}
	return all
}

func TestExpired(t *testing.T) {
	for name, c := range map[string]struct {
		keep       state.BackupRetention
		ages, want string
	}{
		"newest of each hour":      {state.BackupRetention{Hourly: 2}, "2h 70m 1h 10m 0m", "2h 70m 10m"},
		"days and months":          {state.BackupRetention{Daily: 2, Monthly: 2}, "500h 400h 48h 24h 0m", "500h 48h"},
		"a long outage":            {state.BackupRetention{Hourly: 3}, "9001h 9000h 0m", ""},
		"newest complete":          {state.BackupRetention{Hourly: 1}, "4h 3h 2h? 0m?", "4h 2h?"},
		"recent manual":            {state.BackupRetention{Hourly: 1}, "2h! 9m 8m 5m! 0m!", "2h! 9m"},
		"future displaces nothing": {state.BackupRetention{Hourly: 2}, "2h 1h -99h -100h", ""},
	} {
		var got []string
		for _, b := range expired(aged(t, c.ages), c.keep, noon) {
			got = append(got, b.ID)
		}
		if !slices.Equal(got, strings.Fields(c.want)) {
			t.Errorf("%s: %v expire, want %s", name, got, c.want)
		}
	}
}

func TestNextBackup(t *testing.T) {
	settings := state.BackupSettings{Location: "/b", Every: time.Hour, Since: noon.Add(-9 * time.Hour).UnixNano()}
	for ages, want := range map[string]time.Duration{
		"": firstDelay - 9*time.Hour, "20m": 40 * time.Minute, "1h 0m?": partialRetry, "10m? 0m?": time.Hour,
		"1h -100h": 0,
	} {
		if got := nextBackup(settings, aged(t, ages), noon).Sub(noon); got != want {
			t.Errorf("after %q: due in %s, want %s", ages, got, want)
		}
	}
}

func TestMisdatedBackupIsSupersededWhenItsDateArrives(t *testing.T) {
	backups := aged(t, "20m 1m")
	backups[0].CreateIndex, backups[1].CreateIndex = 900, 5
	if due := nextBackup(state.BackupSettings{Location: "/b", Every: time.Hour}, backups, noon); due.After(noon) {
		t.Errorf("the next backup is due at %s", due)
	}
}

package kubernetes

import (
	"fmt"
	"testing"
)

func cronJobAt(schedule string) string {
	return fmt.Sprintf(`{apiVersion: batch/v1, kind: CronJob, metadata: {name: j}, spec: {schedule: %q, jobTemplate:
  {spec: {template: {spec: {restartPolicy: Never, containers: [{name: c, image: "i:1"}]}}}}}}`, schedule)
}

func TestSchedules(t *testing.T) {
	for schedule, want := range map[string]string{
		"@midnight": "@daily", "@annually": "@annually", "TZ=UTC  @midnight": "@daily",
		"@every 1.5h": "@every 1h30m", "@every 2500ms": "@every 2s", "@every -1h": "@every 1s",
		"*/5  3 ? JAN Mon-Fri": "*/5  3 ? JAN Mon-Fri", "0 0 L * 7": "0 0 L * 7",
		"*/90 */24 * * *": "0 0 * * *", "?/30 +007 * * *": "0,30 7 * * *",
		"0 0 */1 * 1": "0 0 * * 1", "0 0 1 * */1": "0 0 1 * *", "0 0 */2 * 1": "0 0 */2 * 1",
		"0 0 * * 03": "0 0 * * 3", "0 0 * * SUN-SUN": "0 0 * * 0",
		"0 0 31 2 *": "disabled", "0 0 31 2 1": "0 0 31 2 1",
		"61 * * * *": "refused", "*/0 * * * *": "refused", "@every day": "refused", "@every 999999h": "refused",
	} {
		got := "refused"
		if r, err := convertText(cronJobAt(schedule)); err == nil {
			job, _ := parseJob(r.Jobs[0])
			got = job.Periodic.Spec
			if !job.Periodic.Enabled {
				got = "disabled"
			}
		}
		if got != want {
			t.Errorf("%q: got %q, want %q", schedule, got, want)
		}
	}
}

package overrides

import "testing"

func TestCopiedFrom(t *testing.T) {
	replaced := map[string]string{"ENVIRONMENT": "production", "DB_PASSWORD": "sesame-1"}
	for _, tc := range []struct{ item, value, want string }{
		{"S3_KEY_PREFIX", "production/uploads", ""},
		{"ENVIRONMENT", "production", "ENVIRONMENT"},
		{"DSN", "user=shop password=sesame-1", "DB_PASSWORD"},
	} {
		if got := copiedFrom(replaced, tc.item, tc.value); got != tc.want {
			t.Errorf("%s=%s: got %q, want %q", tc.item, tc.value, got, tc.want)
		}
	}
}

package datadir

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestAwaitReplaced(t *testing.T) {
	for name, replace := range map[string]func(dir string) error{
		"deleted": os.RemoveAll,
		"swapped": func(dir string) error {
			return errors.Join(os.Rename(dir, dir+".old"), os.Mkdir(dir, 0o700),
				os.WriteFile(filepath.Join(dir, LockFile), nil, 0o600))
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			lock, err := Lock(filepath.Join(dir, LockFile))
			if err != nil {
				t.Fatal(err)
			}
			defer lock.Close()
			if Replaced(lock) {
				t.Fatal("an unchanged directory counts as replaced")
			}

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			noticed := make(chan bool, 1)
			go func() { noticed <- AwaitReplaced(ctx, lock) }()
			if err := replace(dir); err != nil {
				t.Fatal(err)
			}
			if !<-noticed {
				t.Error("the change was not noticed")
			}
		})
	}
}

package runtime

import (
	"errors"
	"fmt"
	"path"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/drover-io/drover/runtime/internal/safefs"
	"github.com/drover-io/drover/state"
)

// mountedAlone reports whether a task of the group may have the file as the source of a bind mount. It compares base
// names only: a false positive costs no more than the atomic replacement of the file.
func mountedAlone(g *state.TaskGroup, s scope, f TaskFile) bool {
	for i := range g.Tasks {
		for _, source := range mountSources(g.Tasks[i].Config) {
			expanded, err := s.expand(source)
			if err != nil {
				return true // it uses a variable of another task, and may be any file
			}
			if expanded, _, _ = strings.Cut(expanded, ":"); path.Base(expanded) == path.Base(f.Path) {
				return true
			}
		}
	}
	return false
}

// mountSources returns the entries of volumes and the sources of the mount blocks in a task's config.
func mountSources(config map[string]any) (sources []string) {
	var collect func(v any)
	collect = func(v any) {
		switch v := v.(type) {
		case string:
			sources = append(sources, v)
		case []string:
			sources = append(sources, v...)
		case map[string]any:
			collect(v["source"])
		case []map[string]any:
			for _, block := range v {
				collect(block)
			}
		case []any:
			for _, item := range v {
				collect(item)
			}
		}
	}
	for _, key := range []string{"volumes", "mount", "mounts"} {
		collect(config[key])
	}
	return sources
}

// overwrite changes the file in place, because a bind mount would stay on the old inode after a rename. A file that is
// missing, or that has other hard links, is replaced instead.
func (f TaskFile) overwrite(text []byte, mode uint32) error {
	file, err := safefs.Open(f.Root, f.Path, unix.O_WRONLY, 0)
	if err != nil {
		return f.write(text, mode)
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(file.Fd()), &st); err != nil || st.Nlink != 1 {
		return errors.Join(file.Close(), f.write(text, mode))
	}
	_, err = file.WriteAt(text, 0)
	if err == nil {
		err = file.Truncate(int64(len(text)))
	}
	if err == nil {
		err = unix.Fchmod(int(file.Fd()), mode)
	}
	if err = errors.Join(err, file.Close()); err != nil {
		return fmt.Errorf("write %s: %w", f.Path, explainDisk(err))
	}
	return nil
}

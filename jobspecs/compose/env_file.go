package compose

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"

	"github.com/drover-io/drover/internal/textfile"
	"github.com/drover-io/drover/jobspecs/sops"
	"github.com/drover-io/drover/state/varref"
)

// ReadEnv reads files as Compose reads a service's env_file; later ones take precedence. environ has the format of
// os.Environ. Errors and warnings contain no part of a value.
func ReadEnv(files []Source, environ []string) (env map[string]string, warnings []string, err error) {
	var log bytes.Buffer // the library reports unset variables only here
	logrus.SetOutput(&log)
	defer logrus.SetOutput(io.Discard)

	env = map[string]string{}
	for _, f := range files {
		if len(sops.EnvCiphertexts(f.Text)) > 0 {
			return nil, nil, fmt.Errorf("%s: the file is encrypted with SOPS; decrypt it first", f.Name)
		}

		log.Reset()
		if err := f.readEnv("", env, types.NewMapping(environ).Resolve); err != nil {
			return nil, nil, err
		}
		if log.Len() > 0 {
			warnings = append(warnings, f.Name+": a value has a $NAME that is not set, so that part is empty, as in "+
				"Compose; to keep a dollar sign, put the value in single quotes")
		}
	}
	return env, warnings, nil
}

// maxInsertedBytes limits the text that the references of an env file insert, which can double with each line.
const maxInsertedBytes = 16 << 20

// normalizeEnv returns an env file in UTF-8, with line ends that the library knows.
func normalizeEnv(saved []byte) []byte {
	text, _ := textfile.Decode(saved) // readEnv reports the error
	if lines := bytes.TrimRight(text, "\r\n"); bytes.ContainsRune(lines, '\r') && !bytes.ContainsRune(lines, '\n') {
		return bytes.ReplaceAll(text, []byte("\r"), []byte("\n"))
	}
	return text
}

// readEnv adds the values of an env file to env. References are resolved by lookup, and then in env.
func (s Source) readEnv(format string, env map[string]string, lookup dotenv.LookupFn) error {
	if err := s.decode(); err != nil {
		return err
	}

	text, inserted := normalizeEnv(s.Text), 0
	limited := func(name string) (string, bool) {
		value, found := lookup(name)
		if inserted += len(cmp.Or(value, env[name])); inserted > maxInsertedBytes {
			return "", true
		}
		return value, found
	}

	// The library omits a last line that has neither a value nor a line break.
	if last := text[bytes.LastIndexByte(text, '\n')+1:]; len(last) > 0 && !bytes.Contains(last, []byte("=")) {
		text = append(slices.Clip(text), '\n')
	}
	err := dotenv.ParseWithFormat(bytes.NewReader(text), s.Name, env, limited, format)
	if inserted > maxInsertedBytes {
		return fmt.Errorf("%s: its references insert more than %d MiB", s.Name, maxInsertedBytes>>20)
	}
	if missing, ok := errors.AsType[*template.MissingRequiredError](err); ok {
		return fmt.Errorf("%s: the required variable %s is not set", s.Name, missing.Variable)
	}
	if err != nil {
		return withoutEnvLine(err)
	}
	return s.checkEnv(env)
}

// checkEnv rejects what no service could receive as it was meant.
func (s Source) checkEnv(env map[string]string) error {
	for _, name := range sorted(env) {
		switch {
		case name == "":
			return fmt.Errorf("%s: a line has no name; write NAME=value", s.Name)
		case !varref.IsText([]byte(env[name])):
			return fmt.Errorf("%s: the value of %s is not text", s.Name, name)
		}
	}
	return nil
}

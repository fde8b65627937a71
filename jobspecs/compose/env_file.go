package compose

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"

	"github.com/drover-io/drover/internal/hcltext"
	"github.com/drover-io/drover/internal/task/varitem"
)

// ReadEnv reads files as Compose reads a service's env_file; later ones take precedence. environ has the format of
// os.Environ. Errors and warnings contain no part of a value.
func ReadEnv(files []Source, environ []string) (env map[string]string, warnings []string, err error) {
	var log bytes.Buffer // the library reports unset variables only here
	logrus.SetOutput(&log)
	defer logrus.SetOutput(io.Discard)

	env = map[string]string{}
	for _, f := range files {
		log.Reset()
		if err := f.readEnv(env, types.NewMapping(environ)); err != nil {
			return nil, nil, err
		}
		if log.Len() > 0 {
			warnings = append(warnings, f.Name+": a value has a $NAME that is not set, so that part is empty, as in "+
				"Compose; to keep a dollar sign, put the value in single quotes")
		}
	}
	return env, warnings, nil
}

func (s Source) readEnv(env map[string]string, environ types.Mapping) error {
	text := hcltext.ToUTF8(s.Text)
	if bytes.Contains(text, []byte("\r")) && !bytes.Contains(text, []byte("\n")) { // it would be a single value
		return fmt.Errorf("%s: its lines end with CR; save it with LF or CRLF", s.Name)
	}

	// The library omits a last line that has neither a value nor a line break.
	lines := io.MultiReader(bytes.NewReader(text), bytes.NewReader([]byte("\n")))
	err := dotenv.ParseWithFormat(lines, s.Name, env, environ.Resolve, dotenv.DotEnv)
	if missing, ok := errors.AsType[*template.MissingRequiredError](err); ok {
		return fmt.Errorf("%s: the required variable %s is not set", s.Name, missing.Variable)
	}
	if err != nil {
		return withoutEnvLine(err)
	}

	for _, name := range sorted(env) {
		switch {
		case name == "":
			return fmt.Errorf("%s: a line has no name; write NAME=value", s.Name)
		case !varitem.IsText([]byte(env[name])):
			return fmt.Errorf("%s: the value of %s is not text; save the file in UTF-8", s.Name, name)
		}
	}
	return nil
}

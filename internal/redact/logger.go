package redact

import (
	"slices"

	"github.com/hashicorp/go-hclog"
)

// Logger returns a logger that passes the string and error values of each entry through hide.
func Logger(to hclog.Logger, hide func(string) string) hclog.Logger { return &logger{to, hide} }

type logger struct {
	hclog.Logger
	hide func(string) string
}

func (l *logger) values(args []any) []any {
	args = slices.Clone(args)
	for i := 1; i < len(args); i += 2 {
		switch v := args[i].(type) {
		case string:
			args[i] = l.hide(v)
		case error:
			args[i] = l.hide(v.Error())
		}
	}
	return args
}

func (l *logger) Log(level hclog.Level, msg string, args ...any) {
	l.Logger.Log(level, msg, l.values(args)...)
}

func (l *logger) Trace(msg string, args ...any) { l.Logger.Trace(msg, l.values(args)...) }
func (l *logger) Debug(msg string, args ...any) { l.Logger.Debug(msg, l.values(args)...) }
func (l *logger) Info(msg string, args ...any)  { l.Logger.Info(msg, l.values(args)...) }
func (l *logger) Warn(msg string, args ...any)  { l.Logger.Warn(msg, l.values(args)...) }
func (l *logger) Error(msg string, args ...any) { l.Logger.Error(msg, l.values(args)...) }

func (l *logger) Named(name string) hclog.Logger { return Logger(l.Logger.Named(name), l.hide) }
func (l *logger) With(args ...any) hclog.Logger {
	return Logger(l.Logger.With(l.values(args)...), l.hide)
}

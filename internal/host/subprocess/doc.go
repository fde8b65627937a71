// Package subprocess runs a helper program with a given input and collects its output in bounded memory.
package subprocess

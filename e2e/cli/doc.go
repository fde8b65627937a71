// Command cli tells the stories of testdata: command lines with what they print. A shell types them to a real cluster
// of three servers and two clients. It fails when the output differs, and when a command of the binary has no story in
// which it succeeds, none in which it is used wrongly or, if it has --json, none with that. `-rewrite` accepts the
// output; `-story NAME` tells only some stories.
//
// The shell runs in testdata, with drover first in its PATH. Beside what package story knows:
//
//	= web 2 running    waits until two allocations of the job web have that client status
//	= until COMMAND    waits until a shell command succeeds
//
// The shell has these variables: $M1 … $M5 are the addresses of the agents (DROVER_ADDR is $M1), $N1 … $N5 their node
// IDs, $M1IP and $HOSTIP the IPs of the first node and of the shell, $HELLO the program of examples/hello, and $TMP a
// directory for the story. It has these functions:
//
//	alloc NAME                 the ID of the newest allocation of that name, such as web.g[0]
//	by N                       sorts a table by its N-th column, below the header
//	image REF FILE [VERSION]   writes an image of hello as docker save does; versions differ
//	get URL                    prints the response of a web server
//	serve ADDRESS DIR &        is a web server with the files of a directory
//
// The cluster is secure, and the shell has its CA certificate and a management token (DROVER_TOKEN). A story whose
// first line says "Open cluster." gets an open one instead.
//
// A story whose first line ends in "Needs root." is skipped without root. After each story, all jobs and imported
// images are removed.
package main

// Package sharemount mounts NFS exports and SMB shares with mount(2), without mount.nfs or mount.cifs.
//
// Every system call on a share can block for as long as its server is silent, so each runs in a child process with a
// timeout. The child is the running program, which must call Main if its first argument is Command. It reads its
// request, including any password, from standard input.
package sharemount

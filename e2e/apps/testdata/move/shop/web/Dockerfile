# The test adds the host's static busybox.
FROM scratch
COPY busybox /bin/
RUN ["/bin/busybox", "--install", "-s", "/bin"]
COPY --chown=0:0 files.sh /www/cgi-bin/files
RUN chmod 755 /www/cgi-bin/files
ENV PATH=/bin IMAGE="web 1"
STOPSIGNAL SIGKILL
CMD ["httpd", "-f", "-h", "/www"]

apiVersion: v1
kind: Pod
metadata:
    name: p
spec:
    containers:
        - name: c
          image: i:1
          env:
            - name: A
              value: ENC[AES256_GCM,data:CsAIiOel,iv:5BNQc1+1imvvVjaQGgkGCy4pnKpzayM0UzXzNvrHJic=,tag:luglA9yG1QqjY0PmTtIMUg==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSByNHlMQ3dycFVuSVpMTENF
            UWRzRkpVQzlZaURXS2JSeUhRS3VxL1JLWlg0CkJPS3VpRTN1SFVUSmEvaGY1dWVJ
            UGhKVitlN2Z6ZFR4QzJYUzFqL2I0alEKLS0tIDlaYTVDOG9TM2tqNStlZEV5MFov
            NXFXcDFweU1OZWtZLzNWV3VWczIyRTAKPpBqNvQp05RVaVaim598r5dUWGUvBxt2
            KTS1Sy8Dnuo9GsY+WabB8oibgrnal+Hd3F1U9oRQcKSvp5KNix3m/w==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1pdh6ut6pn4gcw2c9uq94664nn3ru5qnxgpydaarp9r0m72lghuuqs56shl
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBXOHV3Zmw3ZXBMeUFOYUtV
            UlFiTVlPWlNhRHAvRVhLL3A1a0RRZmpoWjNzCnpkaTdlVUpveVdPaWVsOXBSZEpY
            aGNvZDZmNmxVdXhrL0hwalpEZ1pRZmMKLS0tIHdRTE85dEhWUXhrRFlGQy9qcjRu
            b2VFbzVLTzZVSU13WS81aWdkVjBvb2MK9oBEXU+9hctBJbnbRfyOx6FtATspNL4D
            JR2jUD0tGnVl9NS2k0SRxF1HsLIea98pIxYHREp7vgmXyoj9YfCgGQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: age16uydfqgd4fsfazlv065kkj38kgf30rqz6ddye8ajpp5978v424esx5j3m4
    encrypted_regex: ^value$
    lastmodified: "2027-01-04T20:19:30Z"
    mac: ENC[AES256_GCM,data:wW0B8cPBzTrvZ4pWpvUWbWbKmcoFUjssQq89rirqmR9s+BMlr0a1QuCftG7WDTK6Rahl4KVFrjC9EqUULt7G1kF6oYOMhI0cVOqKdfLU5iIQx0QeqMHKBucjmcXRJOAShSpiqqaCrbkPH2zAE5SQEYwufHQEFURt/+pw8Hiwams=,iv:wX0k8WHSvbn/ycpA/irv+D+gp481pQraprOJXy804RE=,tag:xelmckyjf1H7GhaHk2lvcg==,type:str]
    version: 3.13.1

apiVersion: v1
kind: Secret
metadata:
    name: login
stringData:
    password: ENC[AES256_GCM,data:Qu80TO9T4w==,iv:2UOrdnnGm9JJNdMIcVTnNTIhYZA1GfLOfH6dGch7GKo=,tag:Nqrnu5mmSy+Wt3auRTRBlQ==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBJa1UrL2ZIM2xpSWQyU0t0
            aksvMmI1a0xZaHY4WGRJUEdXRjY3Y2w3ZmpBClEzbDV2WXJPbzZKV1dFMnkzNG9k
            YlJEWXoycXg3Unl4b3BhNmY3cEdrNncKLS0tIHArc09XaThoVmNKY1ZVVVJ4L0pT
            alkvUlN4U0NKSmtKR21Hc2tkUERjQnMKkedYbMczCYWg83nTAMgyVYIegNiWWi4c
            yVDeueIV5sjM0ZS6gcQLM66p01G8CgQkXS8wb3KsiPmsH55S8e19QA==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1pdh6ut6pn4gcw2c9uq94664nn3ru5qnxgpydaarp9r0m72lghuuqs56shl
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBDaVBYQW14WVliazhOSC80
            R1N5UEdiZmd6MDBKbFRHM0h4aGJSRHpadkNvCjNHdDVjN3MxbzNvRWR5U3VGYTlh
            TU8xTjZ6WVNzTXdyUWhTanAwSWkzN3MKLS0tIGhoY29xV28xN2duYVNsZm1YYUVX
            dlczeVNCWCs5ZDFjMDdzQS9UVDNnZHMKGTqFI2LIoLnoszJH/ONUIZxKx1OOPoCZ
            HLCew3mujQo/6IQmOh6RIyPdghrb+pPEzezjpniPJYOSbFWwlNMvuQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: age16uydfqgd4fsfazlv065kkj38kgf30rqz6ddye8ajpp5978v424esx5j3m4
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2027-01-04T20:19:30Z"
    mac: ENC[AES256_GCM,data:aea6K9AB5eAGQQFK2pOk4wrwy/iVVUcU7h2vwv0u8LYad3H1fOV6CtBFLGDw1oGHoQYO2CJiyWVQJ1/fppIk0XE0SW8YSvbVyWKr+mBtjb7B9lYV3XGD/0jw9+aDFGNR4x3hs10mhHMc8IT2JZaaPx4so/mkdiuN0LxVGJChmhE=,iv:uYp14kBuVlngPrhtVn8yzhGXsuqvsRt8+3/mZTK4Fuo=,tag:FE5mkPD1U7uBFZ12I/Vg2Q==,type:str]
    version: 3.13.1
---
apiVersion: v1
kind: ConfigMap
metadata:
    name: settings
data:
    mode: ENC[AES256_GCM,data:MJA0WhkXaDdlVeI=,iv:rVTdWWwC1Xg9kDydZZ3oSWhCymC6MvDCGNMMvJFOhOs=,tag:NZrI9ZLlPPnBSYiXaAyAmg==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBJa1UrL2ZIM2xpSWQyU0t0
            aksvMmI1a0xZaHY4WGRJUEdXRjY3Y2w3ZmpBClEzbDV2WXJPbzZKV1dFMnkzNG9k
            YlJEWXoycXg3Unl4b3BhNmY3cEdrNncKLS0tIHArc09XaThoVmNKY1ZVVVJ4L0pT
            alkvUlN4U0NKSmtKR21Hc2tkUERjQnMKkedYbMczCYWg83nTAMgyVYIegNiWWi4c
            yVDeueIV5sjM0ZS6gcQLM66p01G8CgQkXS8wb3KsiPmsH55S8e19QA==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1pdh6ut6pn4gcw2c9uq94664nn3ru5qnxgpydaarp9r0m72lghuuqs56shl
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBDaVBYQW14WVliazhOSC80
            R1N5UEdiZmd6MDBKbFRHM0h4aGJSRHpadkNvCjNHdDVjN3MxbzNvRWR5U3VGYTlh
            TU8xTjZ6WVNzTXdyUWhTanAwSWkzN3MKLS0tIGhoY29xV28xN2duYVNsZm1YYUVX
            dlczeVNCWCs5ZDFjMDdzQS9UVDNnZHMKGTqFI2LIoLnoszJH/ONUIZxKx1OOPoCZ
            HLCew3mujQo/6IQmOh6RIyPdghrb+pPEzezjpniPJYOSbFWwlNMvuQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: age16uydfqgd4fsfazlv065kkj38kgf30rqz6ddye8ajpp5978v424esx5j3m4
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2027-01-04T20:19:30Z"
    mac: ENC[AES256_GCM,data:aea6K9AB5eAGQQFK2pOk4wrwy/iVVUcU7h2vwv0u8LYad3H1fOV6CtBFLGDw1oGHoQYO2CJiyWVQJ1/fppIk0XE0SW8YSvbVyWKr+mBtjb7B9lYV3XGD/0jw9+aDFGNR4x3hs10mhHMc8IT2JZaaPx4so/mkdiuN0LxVGJChmhE=,iv:uYp14kBuVlngPrhtVn8yzhGXsuqvsRt8+3/mZTK4Fuo=,tag:FE5mkPD1U7uBFZ12I/Vg2Q==,type:str]
    version: 3.13.1

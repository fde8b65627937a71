apiVersion: ENC[AES256_GCM,data:w0s=,iv:H0rcuow0qsPaQZU42FAJRcKBTflp8COc9oHpsgMGAI4=,tag:dObPV3/V/BfjRjW0PhUkvg==,type:str]
kind: ENC[AES256_GCM,data:gnC/BY/e,iv:Yay5yfBUvjjc5VSMUbY4tI9rljWCPSc1fAQC/4mR7l0=,tag:Oa3uFSU3yeRqyn6nRDvUrQ==,type:str]
metadata:
    name: ENC[AES256_GCM,data:HcO/1bI=,iv:IN0Z6JsIXWXQaed0dBoVqIAWIKs40z1UUc4VXG4m+n4=,tag:fVECSRQAzHnnbG75GuY4GA==,type:str]
stringData:
    password: ENC[AES256_GCM,data:UW1uXpOrFQ==,iv:f1eyY6s8HkQAtFpTXXrzG0RmAWAiUMK27HKjTY5dvSs=,tag:CPEu9dq+VUh4x9dynxdJjA==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBYY1p3ZUlKcnlRRE1pWitM
            WjFzSXU3ZWRIdFloMFNlRmZEVUJMbU9YUlRVCnNTc093aGhTUHhoS3ZQcWZma0k1
            VGsyTkppNXVlRFd3SWUra3lIdnpwc3cKLS0tIDUvNGljVldCK2xPclp5bzNxUVk0
            djJDbUdOQ3JBSXVlaVp0ZHQ3cGhJTDAKAgvM8e7t6q141b5yQw78C0RTKlYn6yY4
            VojeUYfoHX+XTv2fmwSC7FlC8oOCKJOq53H4hwa3R/lIemaQaPWPEw==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1pdh6ut6pn4gcw2c9uq94664nn3ru5qnxgpydaarp9r0m72lghuuqs56shl
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBZRjIwRGJBL0RZcDBrWEFS
            aEtIT1VzR1U2d3RETVVFNk9TN3ZzR2hUVGtvCmVQTFM4L21xTVpseE9HTEJ0dElR
            VllOS0pVb0IvdnRZSllDY2ZPRUxtQUkKLS0tIEdTV0Z2SXkra3J5RkluWEc5ZWRs
            bnBxWTdYZjZ1eUs3Y2hyc2xTSEw0aHMKCZSqnJ+sewxyJQ9wR0i2nyCq/6WJlSVb
            mqxLIlsJgHCxOOCVFtaWNRiPFxu3kvkUxGZjN6J+OMMcSk9XzBQg9A==
            -----END AGE ENCRYPTED FILE-----
          recipient: age16uydfqgd4fsfazlv065kkj38kgf30rqz6ddye8ajpp5978v424esx5j3m4
    lastmodified: "2027-01-04T20:19:30Z"
    mac: ENC[AES256_GCM,data:2PCcnQ7tUNfkfwWhkDOSk6IXMnxpko3mqQHSUV5Wptd4FSO43/0OKdDtGyID0Uvb7RlAfrvPPLEd+yq84Pn1G4gJHIRTNFMyBPUT8wyf4tMjVViG4j7Gj216C8fr46/GPxWAv57gLkUbPwv63/qDi3cZp8mwAr1Mc/QNdtnuoww=,iv:S4+X7Q/oOhZ5bnqefLkfqbLgzb4Ycvz+G3cR33rmlBc=,tag:ZkHD93BDfwFTNHlV+5Krrw==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.1
---
apiVersion: ENC[AES256_GCM,data:M0U=,iv:G/xsXzIP4rFuzhOotJBagmsiLKgM7dYQhT/QXdlhzaQ=,tag:4xZ+rWk2YaotuHbYgvMOSA==,type:str]
kind: ENC[AES256_GCM,data:GsQlv4egF9LJ,iv:ytd8FG4RmvjLaFfk5dx4ruck0X9LPdTVciJdhSHZS8w=,tag:wf8dMsJu2oS2CO35Dz5KLw==,type:str]
metadata:
    name: ENC[AES256_GCM,data:t26t/Y7X310=,iv:7a1Qr/+kYChMrenLU4DGrnjDEdcJQYoCx2efGE8Jkoo=,tag:/SXFdx5/MoQ9vK9NvNu6lQ==,type:str]
data:
    mode: ENC[AES256_GCM,data:j0EEnH0M2Pkx/Fc=,iv:9/x4FE8CJAmy7rr41l4TJuIClW3e6q/QlwRkJeeqHjY=,tag:3lXfGTnJkw8tkc53dt+3CA==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBYY1p3ZUlKcnlRRE1pWitM
            WjFzSXU3ZWRIdFloMFNlRmZEVUJMbU9YUlRVCnNTc093aGhTUHhoS3ZQcWZma0k1
            VGsyTkppNXVlRFd3SWUra3lIdnpwc3cKLS0tIDUvNGljVldCK2xPclp5bzNxUVk0
            djJDbUdOQ3JBSXVlaVp0ZHQ3cGhJTDAKAgvM8e7t6q141b5yQw78C0RTKlYn6yY4
            VojeUYfoHX+XTv2fmwSC7FlC8oOCKJOq53H4hwa3R/lIemaQaPWPEw==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1pdh6ut6pn4gcw2c9uq94664nn3ru5qnxgpydaarp9r0m72lghuuqs56shl
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBZRjIwRGJBL0RZcDBrWEFS
            aEtIT1VzR1U2d3RETVVFNk9TN3ZzR2hUVGtvCmVQTFM4L21xTVpseE9HTEJ0dElR
            VllOS0pVb0IvdnRZSllDY2ZPRUxtQUkKLS0tIEdTV0Z2SXkra3J5RkluWEc5ZWRs
            bnBxWTdYZjZ1eUs3Y2hyc2xTSEw0aHMKCZSqnJ+sewxyJQ9wR0i2nyCq/6WJlSVb
            mqxLIlsJgHCxOOCVFtaWNRiPFxu3kvkUxGZjN6J+OMMcSk9XzBQg9A==
            -----END AGE ENCRYPTED FILE-----
          recipient: age16uydfqgd4fsfazlv065kkj38kgf30rqz6ddye8ajpp5978v424esx5j3m4
    lastmodified: "2027-01-04T20:19:30Z"
    mac: ENC[AES256_GCM,data:2PCcnQ7tUNfkfwWhkDOSk6IXMnxpko3mqQHSUV5Wptd4FSO43/0OKdDtGyID0Uvb7RlAfrvPPLEd+yq84Pn1G4gJHIRTNFMyBPUT8wyf4tMjVViG4j7Gj216C8fr46/GPxWAv57gLkUbPwv63/qDi3cZp8mwAr1Mc/QNdtnuoww=,iv:S4+X7Q/oOhZ5bnqefLkfqbLgzb4Ycvz+G3cR33rmlBc=,tag:ZkHD93BDfwFTNHlV+5Krrw==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.1

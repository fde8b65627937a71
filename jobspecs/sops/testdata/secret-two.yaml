apiVersion: v1
kind: Secret
metadata:
    name: login
stringData:
    password: ENC[AES256_GCM,data:TZYMSOGw3A==,iv:ev4eMYf3nGIO328pnMZvhrD/lgEC0QERkzsafwtNNlk=,tag:+LyROYH08LgH/9Q7V5KnaA==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSA2NUQ2VS90U05MMnpkTkRv
            UUFkdWZLUmtEeC9GRkZXVUR1aU5NUlVRcW5FCnFCVGJlYUo1dGNaU3NPanVuRlBz
            UjlQWWRYbVJjVFhoSVA0ZE1TaUlRMzQKLS0tIFpTbXNQanMyNTlxNGVMK0w0QnZL
            TzQrYlY2SzdHa3hRS3hKazUzb3BIZWcKOGIwhPdvGli56e0314x8fNJe0p+zZNB4
            T+9/ZNGhCMV+Ek9nxGtJRFjQM2HbrtL1k1XMHanvWTjOqLOdZWEQlg==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1pdh6ut6pn4gcw2c9uq94664nn3ru5qnxgpydaarp9r0m72lghuuqs56shl
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBzNUZXcnpXbXpHcVB0UkM2
            NWpTRGxuV0R1V2xUbzd4OCtJY0swcHJUTkh3Ck9hdWtYcVJUSFM3VlE4TkhMamVJ
            Qmg4N3I3TnB4M1VSYTRPTTJwT29ZbjAKLS0tIFNBZGR6S1lKdEYxbmJCSVNEZ3FI
            WDZDcjZvWk5HVzBlSmxybWdCazEya3MKtI35PIblCEF4eNk9bXsbIWuKtQX2tTi/
            OITL1KVv32UTRCOhCyBl32AYZdVKYCdDF6SysszKqypyg8dboogmvw==
            -----END AGE ENCRYPTED FILE-----
          recipient: age16uydfqgd4fsfazlv065kkj38kgf30rqz6ddye8ajpp5978v424esx5j3m4
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2027-01-04T20:19:30Z"
    mac: ENC[AES256_GCM,data:ywkFtlj5fOjo+vUr6WMrj1eOEp26Xa6L9wydhoUBpJJOJTEwz3bKJRfh8EElBMedBZNiy2OdpA6SPTCsVVgOji+TvLeitzW4XY2lHzwaj9kMsBiwhxbo+sV0ThU7qPKZvX3ix7oW+L0B+jEjg0NJdIZ6DNu2x4aItFrj1mxgaRo=,iv:HJHBfYn1asy1+PyATqd8XAoSq+Q4f95HZYdQ8xdnPE0=,tag:MFqlqmgKgsAj4ZKGJifHmQ==,type:str]
    version: 3.13.1
---
apiVersion: v1
kind: ConfigMap
metadata:
    name: settings
data:
    mode: ENC[AES256_GCM,data:JJ/KDodEP86oqsc=,iv:Rdao5RCktFiTXaivi8L5ks+u5KmtWgvAU9FFpnsMmqc=,tag:p8L/NSjvltENNApHHpjluQ==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSA2NUQ2VS90U05MMnpkTkRv
            UUFkdWZLUmtEeC9GRkZXVUR1aU5NUlVRcW5FCnFCVGJlYUo1dGNaU3NPanVuRlBz
            UjlQWWRYbVJjVFhoSVA0ZE1TaUlRMzQKLS0tIFpTbXNQanMyNTlxNGVMK0w0QnZL
            TzQrYlY2SzdHa3hRS3hKazUzb3BIZWcKOGIwhPdvGli56e0314x8fNJe0p+zZNB4
            T+9/ZNGhCMV+Ek9nxGtJRFjQM2HbrtL1k1XMHanvWTjOqLOdZWEQlg==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1pdh6ut6pn4gcw2c9uq94664nn3ru5qnxgpydaarp9r0m72lghuuqs56shl
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBzNUZXcnpXbXpHcVB0UkM2
            NWpTRGxuV0R1V2xUbzd4OCtJY0swcHJUTkh3Ck9hdWtYcVJUSFM3VlE4TkhMamVJ
            Qmg4N3I3TnB4M1VSYTRPTTJwT29ZbjAKLS0tIFNBZGR6S1lKdEYxbmJCSVNEZ3FI
            WDZDcjZvWk5HVzBlSmxybWdCazEya3MKtI35PIblCEF4eNk9bXsbIWuKtQX2tTi/
            OITL1KVv32UTRCOhCyBl32AYZdVKYCdDF6SysszKqypyg8dboogmvw==
            -----END AGE ENCRYPTED FILE-----
          recipient: age16uydfqgd4fsfazlv065kkj38kgf30rqz6ddye8ajpp5978v424esx5j3m4
    encrypted_regex: ^(data|stringData)$
    lastmodified: "2027-01-04T20:19:30Z"
    mac: ENC[AES256_GCM,data:ywkFtlj5fOjo+vUr6WMrj1eOEp26Xa6L9wydhoUBpJJOJTEwz3bKJRfh8EElBMedBZNiy2OdpA6SPTCsVVgOji+TvLeitzW4XY2lHzwaj9kMsBiwhxbo+sV0ThU7qPKZvX3ix7oW+L0B+jEjg0NJdIZ6DNu2x4aItFrj1mxgaRo=,iv:HJHBfYn1asy1+PyATqd8XAoSq+Q4f95HZYdQ8xdnPE0=,tag:MFqlqmgKgsAj4ZKGJifHmQ==,type:str]
    version: 3.13.1

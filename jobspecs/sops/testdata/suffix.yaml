open: a
inner_secret:
    k: ENC[AES256_GCM,data:k4Q0A/02,iv:EtxOUVzVNaXnZtBVoDzSL0vjAAuEiyt4iDNdI9eQOR4=,tag:E4BgF8cAZMVR+jt4oIPa7w==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBJRHFybVZMYjhkS3g2U2Rx
            aVdRdGNqNlo3bjU2R1M4WVpoYXJBWWNJMFFZCnFwOWtINCs0aGJ5dGVzbjNRRHEy
            WEZKQk1iUXR2M0E3d1NMYlRxWnFrQXcKLS0tIHJDZnkyWE9NK2hFK252M0tueC94
            dGxsNGtBNHU2Y3VLeXdxOVBmeFNBeTQKLDi+aolRFSNwy4CpopM9AGhJVbO+exbN
            W2RYW16D8WOYvtBsRuv+XGAvzHVMWau76qPJ4S6W6qQZptippzSU8Q==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1pdh6ut6pn4gcw2c9uq94664nn3ru5qnxgpydaarp9r0m72lghuuqs56shl
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSAycGhOMFI0ZllhczNmYTBh
            cUphZTc2Q2JsTWRhcGREdDJDNFM3T0E5UjFFCmJFMFlFWWRwVC9vdEkvSXBWS01m
            K1pLQmFvdDdBRU03TXZXUE1oNzdYYkUKLS0tIFpGM2hvMmkxNzk1YWRwRHBCTTlG
            ZjBqdlhPWjFKUi9qR25kTzVJenBjZG8K2lvjDSqxXdaHCfA7svLba35WTdGeq73s
            XjtfU5cy6rmfHIVgaHbB0HuwUKVdhw6fetduOo5Zv9bwm5b1rmpNFg==
            -----END AGE ENCRYPTED FILE-----
          recipient: age16uydfqgd4fsfazlv065kkj38kgf30rqz6ddye8ajpp5978v424esx5j3m4
    encrypted_suffix: _secret
    lastmodified: "2027-01-04T20:19:30Z"
    mac: ENC[AES256_GCM,data:AjnApsPy643IZaTFUt9TmsPgZkkMA42Hrbx5ERyYDUKFkqqVtJqg1qtSfG6UDtGlE/qGRMe6c+Dcq4ze8jDRE4DazKmvuHbib9recuOPGNA85GSeYVL3spNXlgDisjv0l7OuWeS4387o3iUl6fyWpxhzIUZFtz8pM8bqJy+lhuI=,iv:40XKb9zl3faSn8G3RU2e0jA4DEZzXhs0YfCMr8geDJ8=,tag:vXZXo8wI1wHg5M/QL2jSmA==,type:str]
    version: 3.13.1

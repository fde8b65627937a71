#ENC[AES256_GCM,data:xe/4Xxydxff1MOAiPGXfdKNaYR2T,iv:hMr2x9xiASipMnbB/SX65r+tG2U2d1otFGXrUhKEt+k=,tag:1AgPxmomc3IAtHaLMDUaTg==,type:comment]
text: ENC[AES256_GCM,data:0I9e4OrY,iv:/xELvqW1J3h/GD11Mg8K9nvkhfjS7ADUMgQzQ+mX0mo=,tag:BZpeBEyF2WLrvQ5rOC9smw==,type:str]
empty: ""
nothing: null
types:
    int: ENC[AES256_GCM,data:Zw==,iv:Imo6z1VM5WANnrQ33BRrQ30RVFgJj/Q3mFv8sUwh22s=,tag:scoxT/+AeJbgEWibnSbH3w==,type:int]
    float: ENC[AES256_GCM,data:Gamv,iv:dUR15YuKUaKoUj0quLyGx+jjmOwvrI8KmpF2zdZrCdU=,tag:XbqFvg17ceIYWlIEwfEIHw==,type:float]
    bool: ENC[AES256_GCM,data:jOcZaQ==,iv:FVSsIexRQTQ3wwfYeJNFTkHv12535QfVs21hJj7QRCY=,tag:xDQAnFD2cqxvMsqmSA6fMw==,type:bool]
    time: ENC[AES256_GCM,data:qB9rDouDqVZKsdFBKfD62mXx1Sw=,iv:Uuacsr/sm52ykog6LUpkgHqCe00GoeLwSehBOhA9ors=,tag:tXizX7RRtLDBh3W4YrszMg==,type:time]
    quoted: ENC[AES256_GCM,data:OqI72g==,iv:u0yAMKV03oTaxIWT9+7db+QXxYXG7oWC9vfY+tU9qFE=,tag:LdGmlK8+wbtb8VFMbUKPXw==,type:str]
    old: ENC[AES256_GCM,data:Bs9e,iv:L7Lc54uBuk9OUg5OJftMajAp4K0C2UFVnhDlSjWwqlc=,tag:HEbp7qL4L5nTN/hdzmFxiQ==,type:str]
open_unencrypted:
    int: 16
    float: 1000
    bool: false
    date: 2020-01-02T00:00:00Z
    list:
        - a
        - b
list:
    - ENC[AES256_GCM,data:L6UdLPoxMg==,iv:Icza/sv7d3kfXzNbGvVo3KUT5I0ZRi5KyK0zPgOMnvU=,tag:v/PkyLUUKnWFer/LdWHAUQ==,type:str]
    - name: ENC[AES256_GCM,data:JkI30FYuFw==,iv:3/EjOkEHsdzQTS0qKLW8f+/8A+7kD/Pal8a8OjhVs6w=,tag:+HdkuUhEviav02Y+M5Exug==,type:str]
      #ENC[AES256_GCM,data:ycMmhUdBF5pvZMmNdPcAuRzgdHp4Vg==,iv:vo1+Ln99Hl164MuzsqxIxaTwmzwTVpoT6fy0A5bUdy0=,tag:JUSmllrt782jNULtEPY8tw==,type:comment]
      lines: ENC[AES256_GCM,data:xRb8f07D9WAZFibwSwY=,iv:U5QE5jzXvZXlAn1r7L7zAbvvgD7p08abe9dp0obQHXQ=,tag:A4wDeiT8Wc5BCHCTD4A9dQ==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBLSWg3MnFXSVVoNlJHSS9a
            SDBOSEhESmhXa2lodjdrZnFTMXJ5RGVFYVdzCisySWhTa3Q3Q1duZnU4WmdPQzVh
            LzBMQlk1QnJadWpzeUVmWWRUNFlIZUkKLS0tIDFrV0hWRytSK3E3Y1ZtY3U3UFYx
            aHJhSGV6Zzd1cWg3RWxZZnVDQmtBdUEKRIkTuM5II/9rjBvzpY4KHFFdxNHghXsu
            Bsl3JoLE4xxhIsapAGPHadaPk/BwcVQc47m66BJDshQ3dMxKqgT5pQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1pdh6ut6pn4gcw2c9uq94664nn3ru5qnxgpydaarp9r0m72lghuuqs56shl
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBqUVN5TmRZNS9VcEpuQlN6
            ZFJiNXV5dnliT0lYaWFucHdTaG9jNTB0SmpzCnZ0SG53c2ZxWVVLUWViZVZ6Rm1D
            RGlvNlJDTnhqSExGUTY2WVpTdUo1cFkKLS0tIEw0OS9ucmdqb2tvRTd2d2hhM1FC
            bDVPYTRtSnhjTy90RTYvZTNzdkdRUVUKIGKuH1NUYghInEYDzu/r4oGRkKvh8v+D
            nXnoQd+FVnD2Vave4gfmyU2aCaqhdgUPxF2PYHFZ+kinOpRJE7Qugw==
            -----END AGE ENCRYPTED FILE-----
          recipient: age16uydfqgd4fsfazlv065kkj38kgf30rqz6ddye8ajpp5978v424esx5j3m4
    lastmodified: "2027-01-04T20:19:30Z"
    mac: ENC[AES256_GCM,data:wowZuH0IfFdtt3PgyzNGrxemtIkSgtg15oMQ29GcVzt+qxgpI3MIQTGuqgm+H7FJgP3Gi4puKYdry+9miJwoxcmlnVcHTD8FsX3x/loSV/7f66usDrcYL7+Jjm2JwrZxQwHb6qEe3+ty/2XGvbylXTQSLJFXUa/lFQZ06iSW5po=,iv:t3lvyymHHheVbKziuSM6v9TBQWzO8Q9GAVwVMLN3sfM=,tag:86tV++Du815pmUb7wx9GyA==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.1
---
second: ENC[AES256_GCM,data:NlE8e5Jagw==,iv:vsLX0/4CGuWIIg71Okmt/0vm4DGlAdEElR7NEfueGJY=,tag:+X7r8sOSFe4Uf9Yad4ArEQ==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBLSWg3MnFXSVVoNlJHSS9a
            SDBOSEhESmhXa2lodjdrZnFTMXJ5RGVFYVdzCisySWhTa3Q3Q1duZnU4WmdPQzVh
            LzBMQlk1QnJadWpzeUVmWWRUNFlIZUkKLS0tIDFrV0hWRytSK3E3Y1ZtY3U3UFYx
            aHJhSGV6Zzd1cWg3RWxZZnVDQmtBdUEKRIkTuM5II/9rjBvzpY4KHFFdxNHghXsu
            Bsl3JoLE4xxhIsapAGPHadaPk/BwcVQc47m66BJDshQ3dMxKqgT5pQ==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1pdh6ut6pn4gcw2c9uq94664nn3ru5qnxgpydaarp9r0m72lghuuqs56shl
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBqUVN5TmRZNS9VcEpuQlN6
            ZFJiNXV5dnliT0lYaWFucHdTaG9jNTB0SmpzCnZ0SG53c2ZxWVVLUWViZVZ6Rm1D
            RGlvNlJDTnhqSExGUTY2WVpTdUo1cFkKLS0tIEw0OS9ucmdqb2tvRTd2d2hhM1FC
            bDVPYTRtSnhjTy90RTYvZTNzdkdRUVUKIGKuH1NUYghInEYDzu/r4oGRkKvh8v+D
            nXnoQd+FVnD2Vave4gfmyU2aCaqhdgUPxF2PYHFZ+kinOpRJE7Qugw==
            -----END AGE ENCRYPTED FILE-----
          recipient: age16uydfqgd4fsfazlv065kkj38kgf30rqz6ddye8ajpp5978v424esx5j3m4
    lastmodified: "2027-01-04T20:19:30Z"
    mac: ENC[AES256_GCM,data:wowZuH0IfFdtt3PgyzNGrxemtIkSgtg15oMQ29GcVzt+qxgpI3MIQTGuqgm+H7FJgP3Gi4puKYdry+9miJwoxcmlnVcHTD8FsX3x/loSV/7f66usDrcYL7+Jjm2JwrZxQwHb6qEe3+ty/2XGvbylXTQSLJFXUa/lFQZ06iSW5po=,iv:t3lvyymHHheVbKziuSM6v9TBQWzO8Q9GAVwVMLN3sfM=,tag:86tV++Du815pmUb7wx9GyA==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.1

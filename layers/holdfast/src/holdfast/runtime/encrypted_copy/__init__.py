"""The encrypted copy of a data folder, in a bucket or a directory. Start with sending.py.

files/NAME.VERSION.age   a file of the folder, encrypted with age. A sound object is never overwritten.
    index/                   the signed list of these objects; a recovery trusts nothing else
    owners/                  the claims of the folders that have written the copy

`settings` and `recovery_key` set it up, `sending` keeps it up to date, `health` judges it, and `fetching` is the way
back. The decisions are in catalogue/rules/folder_copy.py.
"""
